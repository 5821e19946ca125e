import js from "@eslint/js";
import typescript from "typescript-eslint";

const globals = [
  "AbortController", "Buffer", "ReadableStream", "Request", "Response", "URL", "console", "fetch", "performance", "process",
];

export default [
  { ignores: ["dist", "**/.next"] },
  js.configs.recommended,
  {
    languageOptions: { globals: Object.fromEntries(globals.map((name) => [name, "readonly"])) },
    rules: { eqeqeq: "error", "prefer-const": "error" },
  },
  ...typescript.configs.strict.map((config) => ({ ...config, files: ["**/*.ts"] })),
];
