// Bundles `web/` into the folder that the argument names, by default `dist/`.
// The output is not minified and has fixed names, so that its changes can be reviewed.

import { copyFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const project = fileURLToPath(new URL(".", import.meta.url));
const output = resolve(process.argv[2] ?? join(project, "dist"));

await build({
  absWorkingDir: project,
  entryPoints: { app: "web/main.tsx" },
  outdir: output,
  bundle: true,
  format: "esm",
  target: "es2023",
  charset: "utf8",
  banner: {
    js: "// Generated from core/ui/web. Contains Preact (MIT License, Copyright (c) 2015-present Jason Miller).",
  },
  logLevel: "warning",
});
for (const name of ["index.html", "icon.svg"]) {
  await copyFile(join(project, "web", name), join(output, name));
}
