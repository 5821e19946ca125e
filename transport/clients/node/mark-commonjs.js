// Makes dist/cjs a package scope of its own, so that its files load as CommonJS.

import { readFileSync, writeFileSync } from "node:fs";

const { imports } = JSON.parse(readFileSync("package.json", "utf8"));
writeFileSync("dist/cjs/package.json", JSON.stringify({ type: "commonjs", imports }).replaceAll("./dist/", "./"));
