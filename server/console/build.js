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
const licenses = [...packages].sort().flatMap((dir) => {
  const { name, version } = JSON.parse(readFileSync(`${dir}/package.json`));
  // Swagger UI is itself a bundle, with the notices of its libraries in a file of their own.
  const files = readdirSync(dir).filter((file) => /^(licen[cs]e|notice|swagger-ui-bundle\.js\.license)/i.test(file));
  if (!files.some((file) => /^licen[cs]e/i.test(file))) {
    throw new Error(`package ${name} has no license file`);
  }
  return files.sort().map((file) => `== ${name}@${version}: ${file}\n\n${readFileSync(`${dir}/${file}`)}`);
});
writeFileSync(`${outdir}/licenses.txt`, licenses.join("\n\n"));
