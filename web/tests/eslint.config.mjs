// The rules for all JavaScript and TypeScript of the repository. `cargo xtask lint` runs them.
import js from "@eslint/js";
import html from "eslint-plugin-html";
import globals from "globals";
import typescript from "typescript-eslint";

export default [
  { files: ["**/*.js", "**/*.mjs", "**/*.html"], ...js.configs.recommended },
  ...[js.configs.recommended, ...typescript.configs.strict].map((config) => ({ ...config, files: ["native/client/**/*.ts"] })),
  { files: ["**/*.html"], plugins: { html } },
  {
    files: ["**/*.js", "**/*.mjs", "**/*.html"],
    linterOptions: { reportUnusedDisableDirectives: "error" },
    // Tests hand functions to the page, which run there.
    languageOptions: { globals: { ...globals.browser, ...globals.node } },
    rules: { eqeqeq: "error", "no-var": "error", "prefer-const": "error" },
  },
];
