// Displays the rules of ACLs and security groups, and the decisions that refer to them.
import { useEffect, useRef } from "react";
import type { Schemas } from "./api";
import { HitCount, useHits } from "./hits";
import { nounOf, type Inventory } from "./resources";
import { useRoute, vpcHref } from "./route";
import { Badge, Table } from "./ui";

type Decision = Schemas["Decision"];
type Direction = Decision["direction"];
export type PolicyKind = "ACL" | "SecurityGroup";

/** Rule is a rule or, if it has no number, a default. */
type Rule = Schemas["GroupRule"] & { number?: number; direction: Direction; action: Decision["action"] };

const builtinACLs: Record<string, "allow" | "deny"> = { "default-allow": "allow", "default-deny": "deny" };

export const isBuiltinACL = (name: string) => Object.hasOwn(builtinACLs, name);

/** listRules returns the rules of an ACL or security group in the order of evaluation, followed by its defaults. */
function listRules(inventory: Inventory, kind: PolicyKind, name: string): Rule[] {
  const defaults = (ingress: Rule["action"], egress?: Rule["action"]): Rule[] => [
    { direction: "ingress", action: ingress },
    ...(egress ? [{ direction: "egress" as const, action: egress }] : []),
  ];
  if (kind === "SecurityGroup") {
    const group = inventory.find(kind, name);
    const rules = group?.spec.rules?.map((rule, i): Rule => ({
      direction: "ingress",
      ...rule,
      number: i + 1,
      action: "allow",
    }));
    return group ? [...(rules ?? []), ...defaults("deny", group.status?.defaultEgress)] : [];
  }
  const spec = inventory.find(kind, name)?.spec;
  if (spec)
    return [
      ...(spec.rules ?? []).toSorted((a, b) => a.number - b.number),
      ...defaults(spec.defaults.ingress, spec.defaults.egress),
    ];
  return isBuiltinACL(name) ? defaults(builtinACLs[name]!, builtinACLs[name]) : [];
}

/** formatRule returns the traffic that a rule matches, such as "tcp 22 from tier admin". */
function formatRule(rule: Rule) {
  if (rule.number === undefined) return "all other traffic";
  const remotes = [
    ...(rule.cidrs ?? []),
    ...(rule.tiers ?? []).map((name) => `tier ${name}`),
    ...(rule.addressGroups ?? []).map((name) => `address group ${name}`),
    ...(rule.securityGroups ?? []).map((name) => `security group ${name}`),
  ];
  const icmp = rule.icmp && `type ${rule.icmp.type}${rule.icmp.code >= 0 ? ` code ${rule.icmp.code}` : ""}`;
  const traffic = [rule.protocol ?? "all", rule.ports?.join(", "), icmp].filter(Boolean).join(" ");
  return `${traffic} ${rule.direction === "ingress" ? "from" : "to"} ${remotes.join(", ") || "anywhere"}`;
}

/** RuleID identifies a rule or a default. Decisions and hits have these fields. */
type RuleID = Pick<Decision, "vpc" | "acl" | "securityGroup" | "direction" | "rule">;

const ownerOf = (d: RuleID): [PolicyKind, string | undefined] =>
  d.securityGroup ? ["SecurityGroup", d.securityGroup] : ["ACL", d.acl];

const isRuleOf = (d: RuleID, rule: Rule) => d.direction === rule.direction && d.rule === rule.number;

/** formatDecision returns a text such as "ACL db, rule 20". The server hides the rules of a peer from tenants. */
export function formatDecision(d: RuleID) {
  const [kind, name] = ownerOf(d);
  if (!name) return `VPC ${d.vpc}`;
  const owner = name === "*" ? "each security group" : `${nounOf(kind)} ${name}`;
  return `${d.vpc ? `VPC ${d.vpc}: ` : ""}${owner}, ${d.rule ? `rule ${d.rule}` : `${d.direction} default`}`;
}

/** formatRuleParam returns the parameter with which a URL marks a rule, such as "ingress/20" or "egress/default". */
const formatRuleParam = (rule: Rule) => `${rule.direction}/${rule.number ?? "default"}`;

export const Action = ({ action }: { action: string }) => (
  <Badge tone={action === "allow" ? "good" : "bad"} label={action} />
);

/**
 * Decisions lists deciding rules, without the built-in ACL default-allow if anything else decides.
 * With an inventory, it links to the rules and, unless it is brief, shows what they match.
 */
export function Decisions(props: { decisions: (Decision | undefined)[]; inventory?: Inventory; isBrief?: boolean }) {
  const { inventory, isBrief } = props;
  const all = props.decisions.filter((d) => !!d);
  const others = all.filter((d) => d.acl !== "default-allow");
  const decisions = others.length > 0 ? others : all;
  return decisions.map((d, i) => {
    const [kind, name = ""] = ownerOf(d);
    const rule = inventory && !d.vpc && listRules(inventory, kind, name).find((r) => isRuleOf(d, r));
    const link = rule && vpcHref(inventory.vpc, "topology", { select: `${kind}/${name}`, rule: formatRuleParam(rule) });
    return (
      <div key={i}>
        {link ? <a href={link}>{formatDecision(d)}</a> : formatDecision(d)}
        {rule && !isBrief && <span className="muted">{`: ${rule.action} ${formatRule(rule)}`}</span>}
      </div>
    );
  });
}

/**
 * RuleTable shows an ACL or security group, or one direction of it, with the hits of its rules.
 * It marks the rules of some decisions, and the rule in the URL.
 */
export function RuleTable(props: {
  inventory: Inventory;
  kind: PolicyKind;
  name: string;
  direction?: Direction;
  marked?: Decision[];
}) {
  const { inventory, kind, name, marked = [] } = props;
  const rules = listRules(inventory, kind, name);
  const isStateless = kind === "ACL" && inventory.find(kind, name)?.spec.stateless;
  const { params } = useRoute();
  const { report } = useHits(inventory);
  const identifies = (id: RuleID, rule: Rule) => {
    const [ownerKind, ownerName] = ownerOf(id);
    return !id.vpc && ownerKind === kind && ownerName === name && isRuleOf(id, rule);
  };
  const isLinked = (rule: Rule) => params.select === `${kind}/${name}` && params.rule === formatRuleParam(rule);
  const linkedRow = useRef<HTMLTableRowElement>(null);
  // The column with the hits arrives later, and makes the rows taller.
  useEffect(() => void linkedRow.current?.scrollIntoView({ block: "center" }), [params.select, params.rule, !!report]);
  const isMarked = (rule: Rule) => isLinked(rule) || marked.some((d) => identifies(d, rule));
  const renderHits = (rule: Rule, report: Schemas["HitReport"]) => {
    // OVN has one row for the packets that no group allows, so the groups share its counters.
    const isShared = kind === "SecurityGroup" && rule.action !== "allow";
    const hits = report.rules.find((h) =>
      isShared ? !h.acl && !h.securityGroup && isRuleOf(h, rule) : identifies(h, rule),
    );
    return (
      <td>
        <HitCount hits={hits} report={report} />
        {isShared && <div className="hits muted">for all groups</div>}
      </td>
    );
  };
  return (props.direction ? [props.direction] : ["ingress", "egress"]).map((direction) => (
    <section key={direction}>
      <h3>{`${nounOf(kind)} ${name}: ${direction}${isStateless ? " (stateless)" : ""}`}</h3>
      <Table
        columns={["Rule", "Action", "Traffic", ...(report ? ["Hits"] : [])]}
        pageSize={Math.max(100, rules.findIndex(isLinked) + 1)}
      >
        {rules
          .filter((rule) => rule.direction === direction)
          .map((rule) => (
            <tr
              key={rule.number ?? "default"}
              className={isMarked(rule) ? "marked" : undefined}
              ref={isLinked(rule) ? linkedRow : undefined}
            >
              <td>{rule.number ?? "default"}</td>
              <td>
                <Action action={rule.action} />
              </td>
              <td>
                {formatRule(rule)}
                <div className="muted">{rule.description}</div>
              </td>
              {report && renderHits(rule, report)}
            </tr>
          ))}
      </Table>
    </section>
  ));
}
