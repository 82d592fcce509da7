// Runs nginx in front of the server, as an operator would: with its defaults, and below a path.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { createInterface } from "node:readline";

const { WORK_DIR } = process.env;

/** The proxy has an address of its own, so that no other test can take its port. */
const host = "127.0.0.20";

async function findFreePort() {
  const listener = createServer().listen(0, host);
  await once(listener, "listening");
  const { port } = listener.address();
  await new Promise((resolve) => listener.close(resolve));
  return port;
}

/** startProxy serves an upstream URL below /console/. It returns the proxy's URL, and a function that stops it. */
export async function startProxy(upstream) {
  const address = `${host}:${await findFreePort()}`;
  const tempPaths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  writeFileSync(
    `${WORK_DIR}/nginx.conf`,
    `daemon off;
    master_process off;
    pid nginx.pid;
    error_log stderr notice;
    events {}
    http {
      access_log off;
      ${tempPaths.join("\n")}
      server {
        listen ${address};
        location /console/ { proxy_pass ${upstream}/; }
      }
    }`,
  );

  const nginx = spawn("/usr/sbin/nginx", ["-e", "stderr", "-p", WORK_DIR, "-c", "nginx.conf"], { stdio: "pipe" });
  await new Promise((resolve, reject) => {
    nginx.on("error", reject);
    nginx.on("exit", () => reject(new Error("nginx exited")));
    // nginx logs this line after it has opened its sockets.
    createInterface(nginx.stderr).on("line", (line) => line.includes("getrlimit") && resolve());
  });
  return { url: `http://${address}`, stop: () => nginx.kill() && once(nginx, "exit") };
}
