// Audits a page with axe-core.
import { readFile } from "node:fs/promises";

const RULES = { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"] };
const source = await readFile(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8");

/** Returns the violations in the page, or in the part of it that a selector names. */
export async function audit(page, selector = null) {
  // The page's content security policy would block a script element.
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(source);
  return page.evaluate(
    async ([part, rules]) => {
      // An element that is fading in has a lower contrast for a moment.
      const still = new CSSStyleSheet();
      still.replaceSync("*, ::before, ::after { animation-duration: 0s !important; transition: none !important }");
      document.adoptedStyleSheets.push(still);
      const { violations } = await window.axe.run(part ?? document, rules);
      document.adoptedStyleSheets.pop();
      return violations;
    },
    [selector, RULES],
  );
}
