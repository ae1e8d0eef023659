// The views of the stage as a person uses them: from their menu, by keys alone, by the pointer, on a desk and on a phone.
// Every wait is for something to be seen.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { pages, showView, speedUp } from "./pages.mjs";
import { touch } from "./stage.mjs";

const DESK = { viewport: { width: 1440, height: 900 } };
const SMALL_DESK = { viewport: { width: 1280, height: 720 } };
const PHONE = { viewport: { width: 360, height: 740 }, hasTouch: true, isMobile: true };
const VIEWS = ["Ring", "Quorums", "Gossip", "Vector clocks", "Merkle", "History", "Metrics", "Raft"];
/** The views in the order of their keys, from 1. */
const NUMBERED = [...VIEWS.filter((name) => name !== "Quorums"), "Quorums"];

const onPage = pages();

const shows = (page, name) => page.locator(`.stage[data-view="${name}"]`).waitFor();
const cursor = (page) => page.locator(".spot[tabindex='0']");
const node = (page, name) => page.locator(`.node[data-node="${name}"]`);
const about = (page, text) => page.locator(".sheet-about", { hasText: text }).waitFor();
const said = (page, text) => page.locator(".sheet-said", { hasText: text }).waitFor();

/** Presses an arrow key until the cursor is on the spot with this description. */
async function walk(page, key, text) {
  for (let presses = 0; presses < 8; presses += 1) {
    const before = await page.locator(".spot:focus").getAttribute("aria-label");
    if (before.includes(text)) break;
    await page.keyboard.press(key);
    await page.waitForFunction((old) => ![old, null].includes(document.activeElement.ariaLabel), before);
  }
  await said(page, text);
}

async function command(page, line) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
}

async function realTime(page) {
  await page.evaluate(() => document.activeElement.blur());
  await speedUp(page, "1×");
}

/** Whether the canvas of the view has anything on it. */
const isDrawn = (page) =>
  page.waitForFunction(() => {
    const canvas = document.querySelector(".stage canvas");
    if (!canvas?.width || !canvas.height) return false;
    // The browser warns if one canvas is read repeatedly.
    const copy = new OffscreenCanvas(canvas.width, canvas.height).getContext("2d");
    copy.drawImage(canvas, 0, 0);
    const { data } = copy.getImageData(0, 0, canvas.width, canvas.height);
    return data.some((value) => value !== 0);
  });

describe("the views", () => {
  test("each have a number", () =>
    onPage(DESK, async (page) => {
      for (const [index, name] of NUMBERED.entries()) {
        await page.keyboard.press(String(index + 1));
        await shows(page, name);
      }
    }));

  for (const [where, options] of Object.entries({ "a small desk": SMALL_DESK, "a phone": PHONE })) {
    test(`fit ${where}, and nothing is wider than the screen`, () =>
      onPage(options, async (page) => {
        for (const name of VIEWS) {
          await showView(page, name);
          const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
          assert.ok(wide <= 0, `${name} is ${wide} pixels too wide`);
          const menu = await page.locator(".view-menu summary").boundingBox();
          assert.ok(menu.x >= 0 && menu.x + menu.width <= options.viewport.width, "the menu of views is on the screen");
        }
      }));
  }
});

describe("gossip", () => {
  test("shows who declared whom dead, and how the rumour spread", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("2");
      await isDrawn(page);
      await page.locator(".sheet-words li", { hasText: "all the others as alive" }).waitFor({ state: "attached" });
      await command(page, "crash B");
      await realTime(page);
      await about(page, "B is dead: known to 4 of 4");
      await page.locator(".sheet-words li", { hasText: "B: dead for A, C, D and E" }).waitFor({ state: "attached" });
      await cursor(page).focus();
      await said(page, "A sees B as dead");
      await walk(page, "ArrowUp", "Node A");
      await walk(page, "ArrowDown", "E sees A");
      await walk(page, "ArrowRight", "E itself");
      await walk(page, "ArrowLeft", "E sees B as dead");
      await page.keyboard.press("Enter");
      await page.locator(".right .title", { hasText: "B" }).waitFor();
    }));
});

describe("versions", () => {
  test("shows a write, what it replaced and who holds it", () =>
    onPage(DESK, async (page) => {
      await realTime(page);
      await command(page, "put wishlist book");
      await page.locator(".console .history li", { hasText: "book" }).last().locator(".outcome", { hasText: "ok" }).waitFor();
      await page.evaluate(() => document.activeElement.blur());
      await page.keyboard.press("3");
      await cursor(page).focus();
      await page.locator(".console .history li", { hasText: "book" }).last().locator("button").first().click();
      await about(page, "wishlist: one version is live");
      await page.locator(".sheet-words li", { hasText: "“book”" }).waitFor({ state: "attached" });
      await cursor(page).focus();
      await walk(page, "ArrowUp", "Held by");
    }));

  test("compares the newest two versions, or the two that are chosen", () =>
    onPage(DESK, async (page) => {
      await realTime(page);
      for (const value of ["book", "lamp", "kite"]) {
        await command(page, `put wishlist ${value}`);
        await page.locator(".console .history li", { hasText: value }).last().locator(".outcome", { hasText: "ok" }).waitFor();
      }
      await page.locator(".console .history li", { hasText: "kite" }).last().locator("button").first().click();
      await showView(page, "Vector clocks");
      const compared = (text) => page.locator(".sheet-words li", { hasText: text }).waitFor({ state: "attached" });
      const older = page.locator(".sheet-choice select").first();
      await compared("descends from");
      await older.selectOption({ index: 0 });
      await compared("The same version");
      await older.selectOption("Follow the newest pair");
      await compared("descends from");
    }));
});

describe("merkle", () => {
  test("compares the trees of the two nodes that are chosen", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("4");
      await about(page, "Slice");
      for (const [side, name] of ["C", "D"].entries()) {
        const select = page.locator(".sheet-choice select").nth(side);
        await select.selectOption(name);
        await select.locator(`option[selected][value="${name}"]`).waitFor({ state: "attached" });
      }
      await page.locator(".sheet-choice select").last().selectOption("7");
      await about(page, "Slice 7: C and D agree");
      await cursor(page).focus();
      await walk(page, "ArrowUp", "C, the root");
    }));
});

/** Asks a question through the command line and waits for its outcome in the list of the clients. */
async function asked(page, line, outcome) {
  await command(page, line);
  await page.locator(".console .history li").last().locator(".outcome", { hasText: outcome }).waitFor();
}

/** The verdicts that the header shows at this width. */
async function verdictsAt(page, width) {
  await page.setViewportSize({ width, height: 844 });
  return page.locator(".chip.verdict").evaluateAll((chips) => chips.filter((chip) => chip.offsetWidth > 0).map((chip) => chip.className));
}

test("a death stays in sight among the requests of busy clients, in every view and at every width", () =>
  onPage(DESK, async (page) => {
    await realTime(page);
    await page.keyboard.press("K");
    await command(page, "crash B");
    const story = page.locator(".story li");
    await story.filter({ hasText: "declares B dead" }).waitFor();
    const requests = page.getByRole("button", { name: "requests", exact: true });
    await requests.click();
    await page.waitForFunction(() => document.querySelectorAll(".story li").length > 100);
    await requests.click();
    await page.waitForFunction(() => document.querySelectorAll(".story li").length < 30);
    const times = await story.locator(".time").allTextContents();
    assert.deepEqual(times.map(Number.parseFloat), times.map(Number.parseFloat).toSorted((a, b) => b - a), "newest first");
    const list = await page.locator(".story-scroll").boundingBox();
    const newest = await story.first().boundingBox();
    assert.ok(newest.y >= list.y && list.y + list.height <= 900, "the newest line is in the window");
    const death = await story.filter({ hasText: "declares B dead" }).boundingBox();
    assert.ok(death.y + death.height <= list.y + list.height, "the death is in sight without scrolling");

    await touch(page, "Node A", "Inspect");
    for (const width of [800, 390]) {
      await page.setViewportSize({ width, height: 844 });
      for (const [index, name] of NUMBERED.entries()) {
        await page.keyboard.press(String(index + 1));
        await shows(page, name);
        const box = await page.locator(".narration").boundingBox();
        assert.ok(box.width > 100 && box.y + box.height <= 844, `${name} at ${width} pixels shows the newest line`);
      }
    }
  }));

test("an old answer is called old wherever it is seen, is found by that word, and is the verdict of a narrow window", () =>
  onPage(DESK, async (page) => {
    await page.keyboard.press("n");
    await page.getByLabel("Read quorum R", { exact: true }).fill("1");
    await page.getByLabel("Write quorum W", { exact: true }).fill("1");
    await page.getByLabel("Strict quorum: owners only", { exact: true }).check();
    await page.getByRole("button", { name: "Begin", exact: true }).click();
    await page.locator(".quorums", { hasText: "write W 1" }).waitFor({ state: "attached" });
    await page.locator('.app[data-state="ready"]').waitFor();
    await realTime(page);
    await asked(page, "put cart milk @A", "ok");
    await asked(page, "bob: get cart @D", "milk");
    await command(page, "split D");
    await asked(page, "put cart eggs @A", "ok");
    await asked(page, "bob: get cart @D", "stale: milk");
    await page.locator(".story li", { hasText: "bob read a stale value of cart" }).waitFor();
    await page.keyboard.press("Control+k");
    await page.locator(".palette input").fill("stale");
    await page.keyboard.press("Enter");
    await page.locator(".inspector .ending", { hasText: "bob got a stale value" }).waitFor();
    await page.locator(".inspector .account", { hasText: "Why did bob get a stale value?" }).waitFor();
    for (const width of [1000, 800, 390]) {
      assert.deepEqual(await verdictsAt(page, width), ["chip verdict broken hoped"], `${width} pixels`);
    }
  }));

test("arrow keys lead to each of many nodes", () =>
  onPage(DESK, async (page) => {
    await page.keyboard.press("n");
    await page.getByLabel("Nodes", { exact: true }).fill("30");
    await page.getByRole("button", { name: "Begin", exact: true }).click();
    await page.locator(".chip.nodes", { hasText: "30 nodes" }).waitFor();
    await page.locator('.app[data-state="ready"]').waitFor();
    await command(page, "crash C");
    await page.locator('.node.crashed[data-node="C"]').waitFor();
    assert.equal(await page.locator(".node").count(), 30);
    await node(page, "C").focus();
    const seen = new Set();
    for (let name = "C"; !seen.has(name); ) {
      seen.add(name);
      const before = await cursor(page).getAttribute("data-spot");
      await page.keyboard.press("ArrowRight");
      name = await page.locator(`.spot:focus:not([data-spot="${before}"])`).getAttribute("data-spot");
    }
    assert.equal([...seen].filter((name) => name.startsWith("Node")).length, 30);
  }));

test("what is selected in one view is selected in all of them", () =>
  onPage(DESK, async (page) => {
    await realTime(page);
    for (const value of ["milk", "eggs"]) {
      await command(page, `put cart ${value}`);
      await page.locator(".console .history li", { hasText: value }).last().locator(".outcome", { hasText: "ok" }).waitFor();
    }
    await page.locator("#command-line").blur();
    await showView(page, "History");
    await page.locator(".intervals .interval").first().click();
    await page.locator('.console .history [aria-current="true"]', { hasText: "milk" }).waitFor();
    await page.locator(".inspector .title", { hasText: "put cart" }).waitFor();
    await showView(page, "Ring");
    await page.locator(".node.replica").nth(2).waitFor();
    await showView(page, "Vector clocks");
    await about(page, "cart: one version is live");
    await page.locator(".inspector .title .key-link").click();
    await page.locator(".inspector .eyebrow", { hasText: "Key" }).waitFor();
    await showView(page, "Ring");
    await page.locator(".node.replica").nth(2).waitFor();
  }));
