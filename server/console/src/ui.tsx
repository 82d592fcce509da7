// Small components that all views share.
import { useEffect, useState, type ComponentProps, type ReactNode } from "react";
import { stringify } from "yaml";
import { ApiError, hasStatus, type Schemas } from "./api";
import type { Health } from "./health";
import { replaceParams, useRoute } from "./route";

export const formatNumber = (n: number) => n.toLocaleString("en", { notation: n >= 1e9 ? "scientific" : "standard" });

export const plural = (n: number, noun: string) => `${formatNumber(n)} ${noun}${n === 1 ? "" : "s"}`;

export const formatTime = (time: string | number) => new Date(time).toLocaleString();

/** formatRecentTime is like formatTime, but omits today's date. */
export function formatRecentTime(time: string | number) {
  const isToday = new Date(time).toDateString() === new Date().toDateString();
  return isToday ? new Date(time).toLocaleTimeString() : formatTime(time);
}

export const toYAML = (value: unknown) => stringify(value, { lineWidth: 0 });

export function Badge({ tone, label, reason }: Health) {
  return (
    <span className={`badge ${tone}`} title={reason}>
      {label}
    </span>
  );
}

export const Empty = ({ children }: { children: ReactNode }) => <p className="empty">{children}</p>;

export const Loading = () => (
  <p className="empty" role="status">
    Loading...
  </p>
);

export const Notes = ({ notes }: { notes?: string[] }) =>
  notes?.map((note) => (
    <p className="note" key={note}>
      Note: {note}
    </p>
  ));

export function formatDiagnostic({ resource, field, problem, fix }: Schemas["Diagnostic"]) {
  return [resource, field, problem].filter(Boolean).join(": ") + (fix ? ` (${fix})` : "");
}

export const Diagnostics = ({ diagnostics }: { diagnostics?: Schemas["Diagnostic"][] }) =>
  diagnostics?.map((d, i) => (
    <p className={`message ${d.severity}`} key={i}>
      {formatDiagnostic(d)}
    </p>
  ));

/** Failure explains why a request failed. */
export function Failure({ error }: { error: Error }) {
  const diagnostics = error instanceof ApiError ? error.problem?.diagnostics : undefined;
  if (hasStatus(error, 403)) return <Empty>Forbidden: {error.message}.</Empty>;
  const text = error instanceof ApiError ? error.message : "The server is not responding.";
  return (
    <div role="alert">
      {diagnostics?.length ? <Diagnostics diagnostics={diagnostics} /> : <p className="message error">{text}</p>}
    </div>
  );
}

/** Await renders the result of a request, or its loading or error state. */
export function Await<T>({
  query,
  children,
}: {
  query: { data?: T; error: Error | null };
  children: (data: T) => ReactNode;
}) {
  if (query.error) return <Failure error={query.error} />;
  return query.data === undefined ? <Loading /> : children(query.data);
}

/** PermittedSection is Await with a title. It shows nothing to a caller who may not read the data. */
export function PermittedSection<T>({ title, ...props }: { title: string } & ComponentProps<typeof Await<T>>) {
  const { data, error } = props.query;
  const mayBeForbidden = hasStatus(error, 403) || (!error && data === undefined);
  if (mayBeForbidden) return null;
  return (
    <section>
      <h2>{title}</h2>
      <Await {...props} />
    </section>
  );
}

/** useMore limits a list to pageSize items. It also returns a button that shows more. */
export function useMore<T>(items: T[], pageSize: number): [T[], ReactNode] {
  const [pages, setPages] = useState(1);
  const limit = pages * pageSize;
  const button = items.length > limit && (
    <button className="more" onClick={() => setPages(pages + 1)}>
      Show more ({formatNumber(items.length - limit)} remaining)
    </button>
  );
  return [items.slice(0, limit), button];
}

/** Table shows rows, which are tr elements, a page at a time. */
export function Table(props: { columns: string[]; empty?: ReactNode; pageSize?: number; children: ReactNode[] }) {
  const [rows, more] = useMore(props.children, props.pageSize ?? 100);
  if (rows.length === 0) return props.empty && <Empty>{props.empty}</Empty>;
  return (
    <div className="table">
      <table>
        <thead>
          <tr>
            {props.columns.map((column) => (
              <th key={column}>{column}</th>
            ))}
          </tr>
        </thead>
        <tbody>{rows}</tbody>
      </table>
      {more}
    </div>
  );
}

export function Usage({ label, used, total }: { label: string; used: number; total: number }) {
  return (
    <div className="usage">
      <span>{label}</span>
      <meter aria-label={label} value={used} max={total} high={0.8 * total} optimum={0} />
      <span className="muted">
        {formatNumber(used)} of {formatNumber(total)}
      </span>
    </div>
  );
}

/** useDraft holds the text of a field, and resets it when its parameter in the URL changes. */
export function useDraft(param: string) {
  const [text, setText] = useState(param);
  useEffect(() => setText(param), [param]);
  return [text, setText] as const;
}

/** matchesFilter reports whether a name contains the text of a Filter. Names have only lower case. */
export const matchesFilter = (name: string, filter = "") => name.includes(filter.trim().toLowerCase());

/** Filter is a search field whose text is a parameter of the URL. */
export function Filter({ param, label }: { param: string; label: string }) {
  const value = useRoute().params[param] ?? "";
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value}
      onChange={(e) => replaceParams({ [param]: e.target.value })}
    />
  );
}

/** Choice is a menu whose value is a parameter of the URL. Its first entry removes the parameter. */
export function Choice(props: { param: string; label: string; values: string[]; format?: (value: string) => string }) {
  const { param, label, values, format = String } = props;
  const value = useRoute().params[param] ?? "";
  // The URL can have a value that is no longer offered.
  const options = value && !values.includes(value) ? [value, ...values] : values;
  return (
    <select aria-label={label} value={value} onChange={(e) => replaceParams({ [param]: e.target.value })}>
      <option value="">{label}: all</option>
      {options.map((option) => (
        <option key={option} value={option}>{`${label}: ${format(option)}`}</option>
      ))}
    </select>
  );
}
