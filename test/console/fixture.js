// The server and the browser for the tests. Their Go tests start OVN and set the environment.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const { PROGRAM, CHROMIUM, WORK_DIR } = process.env;
export const tokenFile = `${WORK_DIR}/tokens`;

export const run = (program, args, input) => execFileSync(program, args, { input, encoding: "utf8", stdio: "pipe" });

/** cli runs ovn-vpc directly against the database. */
export const cli = (...args) => run(PROGRAM, [...args, "--timeout=5m"]);

export const resource = (kind, metadata, spec) => ({ apiVersion: "ovn-vpc/v1", kind, metadata, spec });

export const apply = (items, ...args) =>
  run(
    PROGRAM,
    ["apply", "-f", "-", "--timeout=5m", ...args],
    items.map((item) => JSON.stringify(item)).join("\n---\n"),
  );

export const createToken = (name, vpc) =>
  cli("token", "new", "--name", name, "--role", "viewer", "--vpc", vpc, "--append", tokenFile).trim();

/** Server is an "ovn-vpc serve" process that keeps its address when it is restarted. */
export class Server {
  url = "http://127.0.0.19:0"; // on 127.0.0.1, another test could take the port during a restart

  async start(...flags) {
    const args = ["serve", "--listen", new URL(this.url).host, "--tokens", tokenFile, ...flags];
    this.process = spawn(PROGRAM, args, { stdio: ["ignore", "ignore", "pipe"] });
    this.url = await new Promise((resolve, reject) => {
      this.process.on("exit", () => reject(new Error("the server exited")));
      createInterface(this.process.stderr).on("line", (line) => {
        assert.ok(!line.includes("recovered from a panic"), line);
        if (line.includes("listening")) resolve(line.match(/http:\/\/[\d.:]+/)[0]);
      });
    });
  }

  async kill() {
    if (this.process.kill("SIGKILL")) await once(this.process, "exit");
  }
}

/** launchBrowser starts Chromium. hasPageCache keeps its back/forward cache, which Playwright turns off. */
export const launchBrowser = ({ hasPageCache = false } = {}) =>
  chromium.launch({
    executablePath: CHROMIUM,
    args: ["--disable-gpu"],
    ignoreDefaultArgs: hasPageCache ? ["--disable-back-forward-cache"] : [],
  });

/**
 * withPage signs in at a path and calls use(page). Afterwards it checks what must hold in every view: no script error,
 * no violation of the Content-Security-Policy, no request to another host, no write, and no token in a URL.
 */
export async function withPage({ browser, server, token, path }, use) {
  const context = await browser.newContext({ viewport: { width: 1400, height: 800 } });
  context.setDefaultTimeout(90_000 * Number(process.env.OVN_VPC_TEST_SLOWDOWN || 1));
  const page = await context.newPage();
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("console", (message) => {
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
      problems.push(message.text());
  });
  page.on("request", (request) => {
    const url = new URL(request.url());
    const isRead = request.method() === "GET" || /\/v1\/(plan|trace)$/.test(url.pathname);
    if (url.origin !== server.url || !isRead || url.href.includes("ovt_")) problems.push(`${request.method()} ${url}`);
  });
  try {
    await page.goto(`${server.url}/${path}`);
    if (token) await signIn(page, token);
    await use(page);
    assert.doesNotMatch(page.url(), /ovt_/);
    assert.deepEqual(problems, []);
  } catch (error) {
    console.error(`${page.url()} shows:\n${await page.innerText("body")}\n${problems.join("\n")}`);
    throw error;
  } finally {
    await context.close();
  }
}

export async function signIn(page, token) {
  await page.getByLabel("API token").fill(token);
  await page.waitForLoadState(); // so that the next load event is that of the reload
  await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
}
