// Displays the rules of ACLs and security groups, and the decisions that refer to them.
import type { Schemas } from "./api";
import { nounOf, type Inventory } from "./resources";
import { vpcHref } from "./route";
import { Badge, Table } from "./ui";

type Decision = Schemas["Decision"];
type Direction = Decision["direction"];
export type PolicyKind = "ACL" | "SecurityGroup";

/** Rule is a rule or, if it has no number, a default. */
type Rule = Schemas["GroupRule"] & { number?: number; direction: Direction; action: Decision["action"] };

const builtinACLs: Record<string, "allow" | "deny"> = { "default-allow": "allow", "default-deny": "deny" };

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
  return Object.hasOwn(builtinACLs, name) ? defaults(builtinACLs[name]!, builtinACLs[name]) : [];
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

const ownerOf = (d: Decision): [PolicyKind, string | undefined] =>
  d.securityGroup ? ["SecurityGroup", d.securityGroup] : ["ACL", d.acl];

const isRuleOf = (d: Decision, rule: Rule) => d.direction === rule.direction && d.rule === rule.number;

/** formatDecision returns a text such as "ACL db, rule 20". The server hides the rules of a peer from tenants. */
export function formatDecision(d: Decision) {
  const [kind, name] = ownerOf(d);
  if (!name) return `VPC ${d.vpc}`;
  return `${d.vpc ? `VPC ${d.vpc}: ` : ""}${nounOf(kind)} ${name}, ${d.rule ? `rule ${d.rule}` : `${d.direction} default`}`;
}

export const Action = ({ action }: { action: string }) => (
  <Badge tone={action === "allow" ? "good" : "bad"} label={action} />
);

/** Decisions lists deciding rules. With an inventory, it also shows what they match and links to them. */
export function Decisions({ decisions, inventory }: { decisions: (Decision | undefined)[]; inventory?: Inventory }) {
  return decisions.map((d, i) => {
    if (!d) return null;
    const [kind, name = ""] = ownerOf(d);
    const rule = inventory && !d.vpc && listRules(inventory, kind, name).find((r) => isRuleOf(d, r));
    const link =
      rule && inventory.find(kind, name) && vpcHref(inventory.vpc, "topology", { select: `${kind}/${name}` });
    return (
      <div key={i}>
        {link ? <a href={link}>{formatDecision(d)}</a> : formatDecision(d)}
        {rule && <span className="muted">{`: ${rule.action} ${formatRule(rule)}`}</span>}
      </div>
    );
  });
}

/** RuleTable shows an ACL or security group, or one direction of it. It marks the rules of some decisions. */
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
  const isMarked = (rule: Rule) =>
    marked.some((d) => {
      const [ownerKind, ownerName] = ownerOf(d);
      return !d.vpc && ownerKind === kind && ownerName === name && isRuleOf(d, rule);
    });
  return (props.direction ? [props.direction] : ["ingress", "egress"]).map((direction) => (
    <section key={direction}>
      <h3>{`${nounOf(kind)} ${name}: ${direction}${isStateless ? " (stateless)" : ""}`}</h3>
      <Table columns={["Rule", "Action", "Traffic"]}>
        {rules
          .filter((rule) => rule.direction === direction)
          .map((rule) => (
            <tr key={rule.number ?? "default"} className={isMarked(rule) ? "marked" : undefined}>
              <td>{rule.number ?? "default"}</td>
              <td>
                <Action action={rule.action} />
              </td>
              <td>
                {formatRule(rule)}
                <div className="muted">{rule.description}</div>
              </td>
            </tr>
          ))}
      </Table>
    </section>
  ));
}
