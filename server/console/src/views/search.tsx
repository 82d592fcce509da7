// Finds resources in all VPCs that the caller may view.
import { client, useApi } from "../api";
import { ResourceTables } from "../facts";
import { isExactMatch } from "../resources";
import { href, useRoute, useTitle } from "../route";
import { Await, Diagnostics, Empty, formatNumber } from "../ui";

/** The largest page of the API. */
const limit = 1000;

export function SearchView() {
  useTitle("Search");
  const text = useRoute().params.q?.trim() ?? "";
  const params = { query: { search: text, limit } };
  const query = useApi(["search", text], (signal) => client.GET("/v1/resources", { params, signal }), {
    enabled: text !== "",
    refresh: true,
  });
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
          const q = event.currentTarget.querySelector("input")!.value.trim();
          if (q && q === text) void query.refetch();
          location.hash = href("search", { q });
        }}
      >
        <input
          key={text}
          type="search"
          aria-label="Name, IP, CIDR or MAC"
          placeholder="Name, IP, CIDR or MAC"
          defaultValue={text}
          autoFocus
        />
        <button className="primary">Search</button>
      </form>
      {text && (
        <Await query={query}>
          {(list) => (
            <>
              <Diagnostics diagnostics={list.diagnostics} />
              <ResourceTables
                resources={list.items.toSorted((a, b) => Number(isExactMatch(b, text)) - Number(isExactMatch(a, text)))}
                showVPC
              />
              {list.items.length === 0 && <Empty>Nothing matches.</Empty>}
              {list.continue && (
                <p className="note">
                  Only the first {formatNumber(limit)} results are shown. To search one VPC, write VPC/NAME.
                </p>
              )}
            </>
          )}
        </Await>
      )}
    </div>
  );
}
