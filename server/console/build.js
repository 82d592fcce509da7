// Compiles src into static/assets, which the Go package embeds.
import { build } from "esbuild";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";

const outdir = "static/assets";
rmSync(outdir, { recursive: true, force: true });
const { metafile } = await build({
  entryPoints: { console: "src/main.tsx", docs: "src/docs.ts", icon: "src/icon.svg" },
  outdir,
  bundle: true,
  minify: true,
  format: "esm",
  target: "es2022",
  loader: { ".svg": "copy" },
  metafile: true,
  logLevel: "warning",
});

// The binary redistributes the bundled libraries, so it includes their licenses.
const packages = new Set(
  Object.keys(metafile.inputs).flatMap((path) => path.match(/.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? []),
);
const licenses = [...packages].sort().flatMap((dir) =>
  readdirSync(dir)
    .filter((name) => /^(licen[cs]e|notice)|-bundle\.js\.license/i.test(name))
    .map((name) => `== ${dir.split("node_modules/").pop()}: ${name}\n\n${readFileSync(`${dir}/${name}`)}`),
);
writeFileSync(`${outdir}/licenses.txt`, licenses.join("\n\n"));
