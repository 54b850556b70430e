import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";

export default defineConfig(js.configs.recommended, {
  // The project's JavaScript runs in pages, or in Node.js as a bolt or a test.
  languageOptions: { globals: { ...globals.browser, ...globals.node } },
});
