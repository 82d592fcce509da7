// The entry point of the console: navigation, sign-in and the connection state.
import { QueryClientProvider } from "@tanstack/react-query";
import "@xyflow/react/dist/base.css";
import { Component, useEffect, useRef, useState, type ReactNode } from "react";
import { createRoot } from "react-dom/client";
import { ApiError, client, queryClient, unauthenticatedEvent, useApi, useReady, useSouthboundState } from "./api";
import { href, useRoute, useTitle } from "./route";
import { forgetInput, hasToken, reloadAfterRestore, setToken } from "./session";
import "./style.css";
import { getTheme, setTheme, themes } from "./theme";
import { ChassisView } from "./views/chassis";
import { OverviewView } from "./views/overview";
import { PlanView } from "./views/plan";
import { SearchView } from "./views/search";
import { NotFound, VPCView } from "./views/vpc";

function App() {
  const { path, params } = useRoute();
  const [needsToken, setNeedsToken] = useState(false);
  useEffect(() => {
    addEventListener(unauthenticatedEvent, () => {
      if (hasToken()) forgetInput();
      setNeedsToken(true);
    });
  }, []);
  // This request finds out whether a token is needed, also for views that load nothing.
  useApi(["index"], (signal) => client.GET("/v1", { signal }));

  const [, vpc, tab = "topology"] = path.match(/^vpcs\/([a-z0-9-]+)(?:\/(\w+))?\/?$/) ?? [];
  const renderView = () => {
    if (needsToken) return <SignIn />;
    if (vpc) return <VPCView key={vpc} vpc={vpc} path={tab} />;
    if (path === "plan") return <PlanView />;
    if (path === "search") return <SearchView />;
    if (path === "chassis" && params.name) return <ChassisView />;
    return path === "" ? <OverviewView /> : <NotFound>This page does not exist.</NotFound>;
  };
  return (
    <>
      <header>
        <a className="brand" href={href("")}>
          <img src="assets/icon.svg" alt="" /> ovn-vpc
        </a>
        <nav aria-label="Main">
          <a href={href("")} aria-current={path === "" && "page"}>
            Overview
          </a>
          <a href={href("search")} aria-current={path === "search" && "page"}>
            Search
          </a>
          <a href={href("plan")} aria-current={path === "plan" && "page"}>
            Plan
          </a>
          <a href="docs">API</a>
        </nav>
        <select aria-label="Theme" defaultValue={getTheme()} onChange={(event) => setTheme(event.target.value)}>
          {themes.map((theme) => (
            <option key={theme} value={theme}>{`Theme: ${theme}`}</option>
          ))}
        </select>
        {hasToken() && !needsToken && <button onClick={() => setToken(null)}>Sign out</button>}
      </header>
      <ConnectionBanner />
      {!needsToken && <SouthboundBanner />}
      <main>
        <ErrorBoundary key={vpc ?? path}>{renderView()}</ErrorBoundary>
      </main>
    </>
  );
}

/** ConnectionBanner warns while the server or its database is unavailable, and reloads all data afterwards. */
function ConnectionBanner() {
  const { error, isSuccess } = useReady({ refetchInterval: 3000 });
  const hasFailed = useRef(false);
  useEffect(() => {
    if (isSuccess && hasFailed.current) void queryClient.invalidateQueries();
    if (isSuccess || error) hasFailed.current = !isSuccess;
  }, [isSuccess, error]);
  return (
    error && (
      <p className="banner" role="alert">
        Disconnected: {error instanceof ApiError ? error.message : "the server is not responding"}. The page may be out
        of date, and updates when the connection is back.
      </p>
    )
  );
}

/** SouthboundBanner warns while failures cannot be seen or changes have no effect, and reloads all data afterwards. */
function SouthboundBanner() {
  const state = useSouthboundState({ refetchInterval: 5000 });
  const isLost = state === "unavailable";
  const wasLost = useRef(false);
  useEffect(() => {
    if (wasLost.current && !isLost) void queryClient.invalidateQueries();
    wasLost.current = isLost;
  }, [isLost]);
  if (state === "stale") {
    return (
      <p className="banner" role="alert">
        ovn-northd has failed. Changes do not reach the hypervisors, and states may be out of date.
      </p>
    );
  }
  return (
    isLost && (
      <p className="banner" role="alert">
        The southbound database is not available. Failures cannot be seen, so anything that is unknown may be down.
        Changes may not reach the hypervisors until the database is back.
      </p>
    )
  );
}

function SignIn() {
  useTitle("Sign in");
  return (
    <form
      className="sign-in"
      onSubmit={(event) => {
        event.preventDefault();
        setToken(event.currentTarget.querySelector("input")!.value.trim());
      }}
    >
      <h1>Sign in</h1>
      {hasToken() && (
        <p className="message error" role="alert">
          The server rejected the token. It may have expired or been revoked.
        </p>
      )}
      <label htmlFor="token">API token</label>
      <input id="token" type="password" required autoFocus autoComplete="off" pattern="\s*[!-~]+\s*" />
      <button className="primary">Sign in</button>
      <p className="muted">
        An administrator creates tokens with <code>ovn-vpc token new</code>. The role viewer is enough. This tab keeps
        the token until you close it.
      </p>
    </form>
  );
}

/** ErrorBoundary shows a rendering error instead of an empty page. */
class ErrorBoundary extends Component<{ children: ReactNode }, { error?: Error }> {
  state: { error?: Error } = {};

  static getDerivedStateFromError = (error: Error) => ({ error });

  render() {
    const { error } = this.state;
    return error ? (
      <p className="message error">This view failed: {error.message}. Reload the page.</p>
    ) : (
      this.props.children
    );
  }
}

addEventListener("keydown", (event) => {
  if (event.key !== "/" || (event.target as Element).matches("input:not([type=checkbox]), textarea")) return;
  event.preventDefault();
  const field = document.querySelector<HTMLElement>("[role=search] input");
  if (field) field.focus();
  else location.hash = href("search");
});

reloadAfterRestore();
setTheme(getTheme());
createRoot(document.getElementById("root")!).render(
  <QueryClientProvider client={queryClient}>
    <App />
  </QueryClientProvider>,
);
