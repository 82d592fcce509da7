// Finds resources in all VPCs that the caller may view.
import { client, useApi } from "../api";
import { ResourceTables } from "../facts";
import { search } from "../resources";
import { href, useRoute, useTitle } from "../route";
import { Await, Diagnostics, Empty, formatNumber } from "../ui";

/** With more attachments, the page does not load all resources. It asks the server for exact matches instead. */
const maxLoadedAttachments = 500;
/** The largest page of the API. */
const limit = 1000;

/** isAddress reports whether a text has the form of an IP or MAC address. The server checks the details. */
const isAddress = (text: string) => /[.:]|^([0-9a-f]{2}-){5}[0-9a-f]{2}$/.test(text);

export function SearchView() {
  useTitle("Search");
  const text = useRoute().params.q?.trim().toLowerCase() ?? "";
  const vpcs = useApi(["vpcs"], (signal) => client.GET("/v1/vpcs", { signal }));
  return (
    <div className="page">
      <div className="heading">
        <h1>Search all VPCs</h1>
      </div>
      <form
        role="search"
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          location.hash = href("search", { q: event.currentTarget.querySelector("input")!.value });
        }}
      >
        <input
          key={text}
          type="search"
          aria-label="Name, IP or MAC"
          placeholder="Name, IP or MAC"
          defaultValue={text}
          autoFocus
        />
        <button className="primary">Search</button>
      </form>
      {text && (
        <Await query={vpcs}>
          {({ items }) => {
            const attachments = items.reduce((sum, vpc) => sum + vpc.status.attachments, 0);
            return <Results text={text} isLarge={attachments > maxLoadedAttachments} />;
          }}
        </Await>
      )}
    </div>
  );
}

function Results({ text, isLarge }: { text: string; isLarge: boolean }) {
  const all = useResources(text, {}, !isLarge);
  // Resources of other kinds can also exceed the page.
  const isExact = isLarge || !!all.data?.continue;
  const exact = useResources(text, isAddress(text) ? { address: text } : { name: text }, isExact);
  return (
    <>
      {isExact && (
        <p className="note">
          There are many resources, so only complete names and addresses match. The Resources view of a VPC also finds
          parts of them.
        </p>
      )}
      <Await query={isExact ? exact : all}>
        {(list) => {
          const matches = isExact ? list.items : search(list.items, text);
          return (
            <>
              <Diagnostics diagnostics={list.diagnostics} />
              <ResourceTables resources={matches} showVPC />
              {matches.length === 0 && <Empty>Nothing matches.</Empty>}
              {list.continue && <p className="note">Only the first {formatNumber(limit)} results are shown.</p>}
            </>
          );
        }}
      </Await>
    </>
  );
}

/** useResources reads one page of resources, once for each search text. */
function useResources(text: string, filter: { name?: string; address?: string }, enabled: boolean) {
  const params = { query: { limit, ...filter } };
  return useApi(["search", text, filter], (signal) => client.GET("/v1/resources", { params, signal }), { enabled });
}
