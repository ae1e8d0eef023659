// Everything that is drawn responds to mouse, finger and keyboard, and an action in a demo forks its run.
import assert from "node:assert/strict";
import { test } from "node:test";
import { audit } from "./axe.mjs";
import { open } from "./harness.mjs";
import { ready, shared } from "./pages.mjs";
import { choose, dismiss, entries, press, request, spot, touch } from "./stage.mjs";

const PROJECTOR = { viewport: { width: 1280, height: 720 }, defaultPanes: true };
const PHONE = { viewport: { width: 390, height: 664 }, hasTouch: true, isMobile: true, colorScheme: "dark" };

async function visit(options, fragment, body) {
  const { page, problems, close } = await open(shared.browser, { reducedMotion: "reduce", ...options });
  try {
    await page.goto(shared.files.address + fragment);
    await spot(page, "Node A").waitFor();
    await body(page);
    assert.deepEqual(problems, []);
  } finally {
    await close();
  }
}

const button = (page, name) => page.getByRole("button", { name, exact: true });
const shows = (page, step) => page.locator(`.demo[data-state="still"][data-step="${step}"]`).waitFor();
const crashed = (page, count) => page.waitForFunction((count) => document.querySelectorAll(".node.crashed").length === count, count);

/** Acts, and waits until the narration has matched. A busy machine could miss a sentence by polling. */
async function narrates(page, pattern, act) {
  await page.evaluate(() => {
    window.sentences = new Set();
    const record = () => window.sentences.add(document.querySelector(".narration")?.textContent ?? "");
    new MutationObserver(record).observe(document.body, { subtree: true, childList: true, characterData: true });
  });
  await act();
  await page.waitForFunction((source) => [...window.sentences].some((sentence) => new RegExp(source).test(sentence)), pattern.source);
}

test("a demo forks at an action, returns by Undo, Back and Next, and hands its fork to the sandbox", () =>
  visit(PROJECTOR, "#demo=raft-elections&slide=4", async (page) => {
    const scripted = await page.locator(".demo-sentence").textContent();
    await narrates(page, /crash/, () => touch(page, "Node A", "Crash"));
    await touch(page, "Node B", "Crash");
    await crashed(page, 2);
    await button(page, "Undo").click();
    await crashed(page, 1);
    for (const [name, step] of [["Undo", 4], ["Back", 4], ["Next", 5]]) {
      await button(page, name).click();
      await shows(page, step);
      await crashed(page, 0);
      assert.equal((await page.locator(".demo-sentence").textContent()) === scripted, step === 4, name);
      assert.deepEqual(await page.locator(".demo-problem").allTextContents(), []);
      await touch(page, "Node C", "Crash");
      await crashed(page, 1);
    }
    await page.getByRole("link", { name: "Open in sandbox" }).click();
    await ready(page);
    await page.locator('.app .node.crashed[data-node="C"]').waitFor();
  }));

test("on a phone, each menu is accessible, within the window and clear of its subject", () =>
  visit(PHONE, "#sandbox", async (page) => {
    await ready(page);
    for (const name of ["Node A", "Node B", "Node C", "Client alice", "Client carol"]) {
      await press(page, name);
      await page.getByRole("menu", { name }).waitFor();
      const [menu, subject] = [await page.locator(".spot-menu").boundingBox(), await spot(page, name).boundingBox()];
      assert.ok(menu.x >= 0 && menu.y >= 0 && menu.x + menu.width <= 390 && menu.y + menu.height <= 664, name);
      const isBefore = (a, b) => a.x + a.width <= b.x || a.y + a.height <= b.y;
      assert.ok(isBefore(menu, subject) || isBefore(subject, menu), name);
      if (/ a/i.test(name)) assert.deepEqual((await audit(page)).map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
    }
  }));

test("the keyboard reaches spots and their menus without leaving the step", () =>
  visit(PROJECTOR, "#demo=raft-elections&slide=4", async (page) => {
    await page.locator(".spot[tabindex='0']").focus();
    for (const [key, focused] of [
      ["ArrowRight", '[data-spot="Node B"]'],
      ["Enter", '[aria-label="Crash"]'],
      ["End", '[aria-label="Partition with E"]'],
      ["Escape", '[data-spot="Node B"]'],
      ["Enter", '[aria-label="Crash"]'],
      ["Enter", '.crashed[data-spot="Node B"]'],
    ]) {
      await page.keyboard.press(key);
      await page.locator(`${focused}:focus`).waitFor();
    }
    await page.keyboard.press("Control+z");
    await shows(page, 4);
  }));

test("a client's menu takes typed text, and rejects an empty key", () =>
  visit(PROJECTOR, "#demo=quorums&step=2", async (page) => {
    await button(page, "take over from here").click();
    await press(page, "Client bob");
    await page.getByRole("textbox", { name: "Key" }).fill("");
    await page.locator(".spot-menu").getByRole("alert").waitFor();
    await press(page, "Client alice");
    await page.getByRole("textbox", { name: "Value" }).click();
    // These letters are also shortcuts of a demo.
    await narrates(page, /fruit\s<b>/, () => page.keyboard.type("fruit <b>\n"));
    await touch(page, "Client alice", "Inspect");
    await page.locator(".inspector .title", { hasText: "put cart" }).waitFor();
  }));

test("a message is delayed and dropped, a link is cut and healed, and marked nodes act together", () =>
  visit(PROJECTOR, "#sandbox", async (page) => {
    await ready(page);
    await touch(page, "Link B–C", "Cut");
    await touch(page, "Link B–C", "Heal");
    await request(page, "alice", "Write");
    const message = page.locator('.spot[data-spot^="Message"]:not([data-spot*="alice"])').first();
    const transport = (name) => page.locator(`button.play[aria-label="${name}"]`);
    // Play in short bursts until a message is in flight. Unlike a step, a pause shows when it has taken effect.
    for (;;) {
      await transport("Play").click();
      await transport("Pause").click();
      await transport("Play").waitFor();
      if (await page.evaluate(() => new Promise(requestAnimationFrame)).then(() => message.count())) {
        await message.press("Enter");
        await page.getByRole("menuitem", { name: "Inspect" }).waitFor();
        if (await page.getByRole("menuitem", { name: "Delay" }).count()) break;
        await dismiss(page);
      }
    }
    await choose(page, "Delay");
    await message.press("Enter");
    await page.getByRole("menuitem", { name: "Release" }).waitFor();
    await choose(page, "Drop");
    await page.locator(".narration", { hasText: /drop|lost/ }).waitFor();
    await press(page, "Node D");
    await dismiss(page);
    await press(page, "Node E", { shift: true });
    await touch(page, "Node D", "Crash");
    await crashed(page, 2);
    assert.deepEqual((await entries(page, "Node D")).slice(0, 3), ["Restart", "Isolate", "Inspect"]);
  }));
