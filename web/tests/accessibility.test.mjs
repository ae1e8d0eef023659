// Nothing that axe-core looks for is wrong, on any screen, in either theme, wide or narrow.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { audit } from "./axe.mjs";
import { IS_EXHAUSTIVE } from "./harness.mjs";
import { cluster, faulty, pages, showView } from "./pages.mjs";
import { press } from "./stage.mjs";

const DESK = { viewport: { width: 1280, height: 800 } };
const PHONE = { viewport: { width: 360, height: 780 }, hasTouch: true, isMobile: true };

const onPage = pages({ pace: "1/10" });

const pane = (name) => (page) => page.getByRole("button", { name, exact: true }).tap();

const dialog = (key) => async (page) => {
  await page.keyboard.press(key);
  await page.locator("dialog[open]").waitFor();
};

/** Every screen: its name, the window, and what leads to it. */
const SCREENS = [
  ["the first visit", { ...DESK, defaultPanes: true }, async () => {}],
  ["all panes open", DESK, async () => {}],
  ["the menu of views and layers", DESK, (page) => page.locator(".view-menu summary").click()],
  ["the Cluster menu", { ...DESK, defaultPanes: true }, (page) => page.locator(".cluster-menu summary").click()],
  ["the quorums of a key", DESK, (page) => showView(page, "Quorums")],
  ["the help", DESK, dialog("?")],
  ["the palette", DESK, dialog("Control+k")],
  ["a new run", DESK, dialog("n")],
  [
    "a node that crashed",
    DESK,
    async (page) => {
      await press(page, "Node B");
      await page.keyboard.press("c");
      await faulty(page, "B crashed");
    },
  ],
  [
    "an operation",
    DESK,
    async (page) => {
      await page.locator("#command-line").fill("put cart milk");
      await page.locator("#command-line").press("Enter");
      await page.locator(".console .history .outcome", { hasText: "ok" }).waitFor();
      await page.locator(".console .history button").click();
      await page.locator(".inspector", { hasText: "W = 2 met" }).waitFor();
    },
  ],
  [
    "a cluster of 30 nodes",
    DESK,
    async (page) => {
      await cluster(page, "New run");
      await page.getByLabel("Nodes", { exact: true }).fill("30");
      await page.getByRole("button", { name: "Begin", exact: true }).click();
      await page.locator(".chip.nodes", { hasText: "30 nodes" }).waitFor();
      await page.locator(".node").first().waitFor();
    },
  ],
  [
    "two branches side by side",
    DESK,
    async (page) => {
      await page.keyboard.press("Space");
      await page.keyboard.press("Home");
      await press(page, "Node B");
      await page.keyboard.press("c");
      await page.locator(".branches").waitFor({ state: "attached" });
      await page.keyboard.press("b");
      await page.locator(".stages .stage").nth(1).waitFor();
    },
  ],
  ["the run that is shared", DESK, dialog("s")],
  ["who believes what of whom", DESK, (page) => showView(page, "Gossip")],
  ["the versions of a key", DESK, (page) => showView(page, "Vector clocks")],
  ["the hash trees", DESK, (page) => showView(page, "Merkle")],
  ["the figures over time", DESK, (page) => showView(page, "Metrics")],
  ["the history of operations", DESK, (page) => showView(page, "History")],
  ["the logs of strong keys", DESK, (page) => showView(page, "Raft")],
  ["the events as text", DESK, (page) => page.getByRole("button", { name: "as text" }).click()],
  [
    "a phone’s lesson",
    PHONE,
    async (page) => {
      await page.evaluate(() => (location.hash = "lesson=any-two-may-die"));
      await page.getByRole("button", { name: "Tip 1" }).tap();
    },
  ],
  ["a phone’s stage", PHONE, async () => {}],
  ["a phone’s logs of strong keys", PHONE, (page) => showView(page, "Raft")],
  ["a phone’s time", PHONE, pane("Diagram")],
  ["a phone’s inspector", PHONE, pane("Inspector")],
  ["a phone’s console", PHONE, pane("Requests")],
];

const THEMES = ["light", "dark"];

describe("nothing is wrong, in the light and in the dark, with", () => {
  for (const [index, [name, options, lead]] of SCREENS.entries()) {
    test(name, () =>
      onPage(options, async (page) => {
        await lead(page);
        const found = [];
        for (const colorScheme of IS_EXHAUSTIVE ? THEMES : [THEMES[index % 2]]) {
          await page.emulateMedia({ colorScheme });
          const violations = await audit(page);
          for (const { id, help, nodes } of violations) {
            found.push(`${colorScheme}: ${id}: ${help}: ${nodes.map(({ html }) => html.slice(0, 120)).join(" · ")}`);
          }
        }
        assert.deepEqual(found, []);
      }));
  }
});
