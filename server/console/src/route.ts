// The state of every view is in the URL's fragment, such as #/vpcs/shop/topology?select=Tier/web.
import { useEffect, useMemo, useSyncExternalStore } from "react";

type Params = Record<string, string | undefined>;

function parse(hash: string) {
  const [path = "", ...query] = hash.replace(/^#\/?/, "").split("?");
  return { path, params: Object.fromEntries(new URLSearchParams(query.join("?"))) as Params };
}

function subscribe(notify: () => void) {
  addEventListener("hashchange", notify);
  return () => removeEventListener("hashchange", notify);
}

export function useRoute() {
  const hash = useSyncExternalStore(subscribe, () => location.hash);
  return useMemo(() => parse(hash), [hash]);
}

/** href returns a link to a view. It omits empty parameters. */
export function href(path: string, params: Params = {}) {
  const entries = Object.entries(params).filter((entry): entry is [string, string] => !!entry[1]);
  const query = new URLSearchParams(entries).toString().replaceAll("%2F", "/");
  return `#/${path}${query && "?"}${query}`;
}

export const vpcHref = (vpc: string, view: string, params?: Params) => href(`vpcs/${vpc}/${view}`, params);

/** withParams returns a link to the current view with some parameters changed. */
export function withParams(changes: Params) {
  const { path, params } = parse(location.hash);
  return href(path, { ...params, ...changes });
}

/** replaceParams changes parameters without adding an entry to the browser's history. */
export function replaceParams(changes: Params) {
  history.replaceState(null, "", withParams(changes));
  dispatchEvent(new HashChangeEvent("hashchange")); // at once, so that inputs keep their cursor position
}

export function useTitle(title: string) {
  useEffect(() => void (document.title = `${title} - ovn-vpc`), [title]);
}
