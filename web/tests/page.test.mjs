// The page as a person uses it: by keyboard, by mouse, by thumb. Every wait is for something to be seen.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { open } from "./harness.mjs";
import { cluster, faulty, pages, ready, shared, speedUp } from "./pages.mjs";
import { press, touch } from "./stage.mjs";

/** Longest wait for what one step changes; most steps within one moment. */
const STEP_TIMEOUT_MS = 2_000;
const STEPS_AT_ONE_MOMENT_MAX = 20;
const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };

const onPage = pages({
  prepare: (page) =>
    page.addInitScript(() => {
      window.shifts = [];
      new PerformanceObserver((list) => {
        for (const { value, sources } of list.getEntries()) {
          const moved = sources.map(({ node }) => node?.outerHTML?.slice(0, 120) ?? node?.textContent);
          window.shifts.push({ value, moved });
        }
      }).observe({ type: "layout-shift", buffered: true });
    }),
});

const node = (page, name) => page.locator(`.node[data-node="${name}"]`);
const hasClass = (page, name, wanted) => page.locator(`.node.${wanted}[data-node="${name}"]`).waitFor();
const clusterTime = async (page) => Number.parseFloat(await page.locator(".now b").textContent());
const exactTime = (page) => page.locator(".now b").getAttribute("title");
const pickSpeed = (page, words) => page.locator(`.speed[title*="${words}"]`).waitFor();

/** Steps until the clock has moved: several events may happen at one moment. */
async function goOnUntilItMoves(page, key, from) {
  for (let presses = 0; presses < STEPS_AT_ONE_MOMENT_MAX; presses += 1) {
    await page.keyboard.press(key);
    const moved = page.waitForFunction((old) => document.querySelector(".now b").title !== old, from, { timeout: STEP_TIMEOUT_MS });
    if (await moved.then(() => true, () => false)) return;
  }
  assert.fail(`the clock stands at ${from} after ${STEPS_AT_ONE_MOMENT_MAX} steps`);
}

/** Gives the keyboard to the ring, once it stands there. */
async function goToRing(page) {
  await page.locator(".node").first().waitFor();
  await page.keyboard.press("g");
  await page.locator(".node:focus").waitFor();
}

/** Types a line into the command line and sends it. */
async function command(page, line) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
}

/** Waits until the newest operation in the history says this. */
async function answered(page, what, outcome) {
  const row = page.locator(".console .history li", { hasText: what }).last();
  await row.locator(".outcome", { hasText: outcome }).waitFor();
}

/** Lets time pass fast enough that answers and suspicions come soon. */
async function realTime(page) {
  await page.evaluate(() => document.activeElement.blur());
  await speedUp(page, "1×");
}

/** The place of a node's middle on the screen. */
async function middle(page, name) {
  const box = await node(page, name).boundingBox();
  return { x: box.x + box.width / 2, y: box.y + box.height / 2 };
}

describe("comes up", () => {
  for (const [name, options] of Object.entries({
    "in the light": { ...DESK, colorScheme: "light" },
    "in the dark": { ...DESK, colorScheme: "dark" },
    "on a phone": PHONE,
    "with little motion": { ...DESK, reducedMotion: "reduce" },
  })) {
    test(name, () =>
      onPage(options, async (page) => {
        assert.equal(await page.locator(".node").count(), 5);
        await page.waitForFunction(() => {
          const canvas = document.querySelector(".stage canvas");
          // The browser warns if one canvas is read repeatedly.
          const copy = new OffscreenCanvas(canvas.width, canvas.height).getContext("2d");
          copy.drawImage(canvas, 0, 0);
          return copy.getImageData(0, 0, canvas.width, canvas.height).data.some((value) => value !== 0);
        });
        const shifts = await page.evaluate(() => window.shifts);
        assert.deepEqual(shifts, [], "nothing jumps");
      }));
  }

  test("running, and saying what is real", () =>
    onPage(DESK, async (page) => {
      await page.locator(".app header").getByText("Real server code, simulated network").waitFor();
      assert.equal(await page.locator(".node.alive").count(), 5);
      const began = await exactTime(page);
      await page.waitForFunction((old) => document.querySelector(".now b").title !== old, began);
    }));

  test("standing still, for whoever asked for little motion", () =>
    onPage({ ...DESK, reducedMotion: "reduce" }, async (page) => {
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
    }));

  test("with words to read before the program is there", async () => {
    const { page, close } = await open(shared.browser, DESK);
    await page.route("**/*.wasm", () => {});
    await page.goto(`${shared.files.address}#sandbox`, { waitUntil: "commit" });
    await page.getByText("Quorate: a replicated key-value store").waitFor();
    await close();
  });
});

describe("the console", () => {
  test("writes at one node and reads at another", () =>
    onPage(DESK, async (page) => {
      await command(page, "put cart milk");
      await realTime(page);
      await answered(page, "put cart milk", "ok");
      await command(page, "bob: get cart @D");
      await answered(page, "get cart", "milk");
      await command(page, "del cart");
      await answered(page, "delete cart", "ok");
      await command(page, "get cart");
      await answered(page, "get cart", "deleted");
    }));

  test("writes a value that ends, shows the time it has left, and says why a read found nothing", () =>
    onPage(DESK, async (page) => {
      // At this speed, the ten seconds leave a busy machine more than a minute.
      await speedUp(page, "1/10");
      await command(page, "put cart milk ttl=10");
      await answered(page, "put cart milk", "ok");
      await page.locator(".key-chip", { hasText: "s left" }).click();
      await page.locator(".replicas .term", { hasText: "s left" }).first().waitFor();
      await realTime(page);
      await page.locator(".replicas .version.ended", { hasText: "milk" }).first().waitFor();
      await command(page, "get cart");
      await answered(page, "get cart", "expired");
      await page.locator(".console .history button").last().click();
      await page.locator(".account", { hasText: "by the clock of" }).waitFor();
    }));

  test("says what is wrong with a line and what would be right, and keeps it", () =>
    onPage(DESK, async (page) => {
      for (const [line, error] of [
        ["fetch cart", "“fetch” is not a command"],
        ["get cart @Z", "the nodes are A to E"],
        ["put cart", "for example: put cart milk"],
      ]) {
        await command(page, line);
        await page.locator("#console-error", { hasText: error }).waitFor();
        assert.equal(await page.locator("#command-line").inputValue(), line);
      }
      assert.equal(await page.locator(".history").count(), 0, "nothing was asked");
    }));

  test("has a form that fits a thumb", () =>
    onPage(PHONE, async (page) => {
      await page.getByRole("button", { name: "Requests" }).tap();
      await page.getByLabel("Key", { exact: true }).fill("cart");
      await page.getByLabel("Value", { exact: true }).fill("milk");
      await page.getByRole("button", { name: "Send", exact: true }).tap();
      await page.locator(".console .history", { hasText: "put cart milk" }).waitFor();
    }));

  test("an operation can be looked at: who answered, when, and who holds what", () =>
    onPage(DESK, async (page) => {
      await command(page, "put cart milk");
      await realTime(page);
      await answered(page, "put cart milk", "ok");
      await page.locator(".console .history button").click();
      await page.locator(".inspector", { hasText: "W = 2 met" }).waitFor();
      await page.locator(".inspector .replicas li", { hasText: "milk" }).first().waitFor();
      assert.equal(await page.locator(".node.replica").count(), 3);
    }));
});

describe("faults", () => {
  test("a node crashes and starts again by keyboard alone", () =>
    onPage(DESK, async (page) => {
      await goToRing(page);
      await page.keyboard.press("ArrowRight");
      assert.equal(await page.evaluate(() => document.activeElement.dataset.node), "B");
      await page.keyboard.press("Enter");
      await page.locator(".inspector", { hasText: "Node B" }).waitFor();
      await page.keyboard.press("c");
      await hasClass(page, "B", "crashed");
      await faulty(page, "B crashed");
      await page.keyboard.press("r");
      await faulty(page);
      await page.locator('.node[data-node="B"]:not(.crashed)').waitFor();
    }));

  test("a crashed node is found dead by the others, and the page says so", () =>
    onPage(DESK, async (page) => {
      await command(page, "crash B");
      await realTime(page);
      await page.locator(".story", { hasText: "declares B dead" }).waitFor();
      await press(page, "Node A");
      await page.locator(".members tr.dead", { hasText: "B" }).waitFor();
    }));

  test("a client that is dragged onto a node sends its request there", () =>
    onPage(DESK, async (page) => {
      const [client, d] = [await page.locator('.spot[data-spot="Client bob"]').boundingBox(), await middle(page, "D")];
      await page.mouse.move(client.x + client.width / 2, client.y + client.height / 2);
      await page.mouse.down();
      await page.mouse.move(d.x, d.y, { steps: 5 });
      await page.mouse.up();
      assert.equal(await page.locator(".spot-menu select").inputValue(), "D");
      await faulty(page);
    }));

  test("a stroke partitions the nodes", () =>
    onPage(DESK, async (page) => {
      const [a, b, c, d] = await Promise.all([..."ABCD"].map((node) => middle(page, node)));
      await page.mouse.move((a.x + b.x) / 2, (a.y + b.y) / 2);
      await page.mouse.down();
      await page.mouse.move((c.x + d.x) / 2, (c.y + d.y) / 2, { steps: 5 });
      await page.mouse.up();
      await faulty(page, "split A D E | B C");
      await cluster(page, "Heal: split");
      await faulty(page);
    }));

  test("nodes are marked and cut off by keyboard, and every link is healed", () =>
    onPage(DESK, async (page) => {
      await goToRing(page);
      for (const key of [" ", "ArrowRight", " ", "p"]) await page.keyboard.press(key);
      await faulty(page, "split A B | C D E");
      await page.keyboard.press("h");
      await faulty(page);
    }));

  test("a link is picked on the ring and cut in one direction", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("Space");
      // A message that has stopped on the middle of the link would take the click.
      await page.locator(".view-menu summary").click();
      await page.locator(".view-menu").getByLabel("Gossip, Raft and repair").click();
      await page.locator(".view-menu summary").click();
      await touch(page, "Link A–D", "Cut A→D");
      await faulty(page, "A → D cut");
      await page.locator(".inspector .facts", { hasText: "cut for" }).waitFor();
    }));

  test("a copy kept for a node that is away is seen at who keeps it", () =>
    onPage(DESK, async (page) => {
      await command(page, "put cart milk");
      await realTime(page);
      await answered(page, "put cart milk", "ok");
      await page.locator(".console .history button").click();
      const owner = await page.locator(".node.replica").last().getAttribute("data-node");
      await command(page, `crash ${owner}`);
      await realTime(page);
      await page.keyboard.press("Escape");
      await page.locator(".story", { hasText: `declares ${owner} dead` }).waitFor();
      await command(page, "put cart eggs");
      await page.getByLabel(/Holds \d+ hint/u).first().waitFor();
    }));

  test("a tool without a node says what it needs", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("c");
      await page.locator(".remark", { hasText: "Pick a node first" }).waitFor();
      await page.locator(".spoken", { hasText: "Pick a node first" }).waitFor({ state: "attached" });
    }));

  test("a node that cannot be spared stays, and the page says why", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("n");
      await page.getByLabel("Nodes", { exact: true }).fill("3");
      await page.getByRole("button", { name: "Begin" }).click();
      await page.locator(".chip.nodes", { hasText: "3 nodes" }).waitFor();
      await ready(page);
      await press(page, "Node B");
      await page.keyboard.press("l");
      await page.locator(".remark", { hasText: "each key has 3 replicas, and there are only 3 owners" }).waitFor();
    }));

  test("a node joins", () =>
    onPage(DESK, async (page) => {
      await cluster(page, "Add node");
      await node(page, "F").waitFor();
      await realTime(page);
      await page.locator(".story", { hasText: "F joined" }).waitFor();
    }));
});

describe("what the page tells a person to do", () => {
  test("can be done as it says", () =>
    onPage(DESK, async (page) => {
      const told = (text) => page.locator(".remark", { hasText: text }).first().waitFor();
      await command(page, await page.locator("#command-line").getAttribute("placeholder"));
      await realTime(page);
      await answered(page, "put cart milk", "ok");

      await page.keyboard.press("x");
      await told("A link has two ends: pick a node, then mark another with Shift-click or Space");
      await press(page, "Node A");
      await press(page, "Node D", { shift: true });
      await hasClass(page, "D", "marked");
      await page.keyboard.press("x");
      await faulty(page, "A ↔ D cut");
      await page.keyboard.press("h");

      await page.keyboard.press("Escape");
      await press(page, "Node B");
      await page.keyboard.press("O");
      await told("use Copy disk first");
      await touch(page, "Node B", "Copy disk");
      await page.locator(".scrubber .marks .change").waitFor({ state: "attached" });
      await page.evaluate(() => document.activeElement.blur());
      await page.keyboard.press("O");
      await faulty(page, "B crashed");

      await page.keyboard.press("<");
      await told("Press B to bookmark the current moment");
      await page.keyboard.press("B");
      await page.locator(".scrubber .bookmark").waitFor({ state: "attached" });

      await page.keyboard.press("b");
      await told("Go back in time and do something else to start another");
      await page.keyboard.press("Home");
      await faulty(page);
      await command(page, "crash E");
      await faulty(page, "E crashed");
      await page.evaluate(() => document.activeElement.blur());
      await page.keyboard.press("b");
      await page.locator(".stages .stage + .stage").waitFor();
    }));
});

describe("a column that is full", () => {
  test("keeps the form of the clients in the window", () =>
    onPage({ viewport: { width: 1280, height: 640 } }, async (page) => {
      for (let number = 0; number < 12; number += 1) await command(page, `put key-${number} milk`);
      const { top, bottom } = await page.getByRole("button", { name: "Send", exact: true }).evaluate((button) => {
        const box = button.getBoundingClientRect();
        return { top: box.top, bottom: box.bottom };
      });
      assert.ok(top > 52 && bottom < 640, `the button is at ${top} to ${bottom}`);
      await page.getByRole("button", { name: "Send", exact: true }).click({ trial: true });
      await page.waitForFunction(() => {
        const [answer, column] = [".history li:last-child", ".left"].map((part) => document.querySelector(part).getBoundingClientRect());
        return answer.bottom <= column.bottom + 1;
      });
    }));
});

describe("a message", () => {
  test("stands in the dialog that it is about", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("s");
      await page.locator("#open-file").setInputFiles({ name: "list.json", mimeType: "application/json", buffer: Buffer.from("[1]") });
      await page.locator("dialog .remark", { hasText: "This file contains no run" }).waitFor();
    }));
});

describe("time", () => {
  test("stands still when paused, and goes on one event at a time", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("Space");
      await page.getByRole("button", { name: "Play", exact: true }).waitFor();
      const paused = await exactTime(page);
      await goOnUntilItMoves(page, "ArrowRight", paused);
      // A step may still be on its way. The simulator confirms a speed only after it.
      await speedUp(page, "1/10");
      const stepped = await exactTime(page);
      await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
      assert.equal(await exactTime(page), stepped);
      await page.keyboard.press(".");
      await page.waitForFunction((old) => document.querySelector(".now b").title !== old, stepped);
    }));

  test("passes at the chosen speed, and the speed is said in words", () =>
    onPage(DESK, async (page) => {
      await pickSpeed(page, "skips idle time");
      await page.getByLabel("Speed").selectOption("1/100");
      await pickSpeed(page, "1 s of screen = 10 ms of cluster");
      await page.keyboard.press("[");
      await pickSpeed(page, "1 s of screen = 1 ms of cluster");
      await page.getByLabel("Speed").selectOption("100×");
      const began = await clusterTime(page);
      await page.waitForFunction((old) => Number.parseFloat(document.querySelector(".now b").textContent) > old + 20, began);
      await page.getByText("Links show traffic, not single messages").waitFor({ state: "attached" });
    }));
});

describe("a new run", () => {
  test("has 64 nodes, and its seed is shown", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("n");
      await page.getByLabel("Seed").fill("42");
      await page.getByLabel("Nodes", { exact: true }).fill("64");
      await page.getByRole("button", { name: "Begin" }).click();
      await page.locator(".chip.nodes", { hasText: "64 nodes" }).waitFor();
      await ready(page);
      assert.equal(await page.locator(".node").count(), 64, "every node can be touched");
      await page.locator(".app header", { hasText: "seed 42" }).waitFor();
      await command(page, "put cart milk");
      await realTime(page);
      await answered(page, "put cart milk", "ok");
    }));

  test("is not begun with numbers that make no sense", () =>
    onPage(DESK, async (page) => {
      await cluster(page, "New run");
      await page.getByLabel("Read quorum R", { exact: true }).fill("9");
      await page.locator(".new-run .error", { hasText: "quorums must be 1 to the replication factor" }).waitFor();
      assert.ok(await page.getByRole("button", { name: "Begin" }).isDisabled());
      await page.keyboard.press("Escape");
      await page.locator("dialog[open]").waitFor({ state: "detached" });
    }));
});

describe("the frame", () => {
  test("keeps the theme that was chosen", () =>
    onPage({ ...DESK, colorScheme: "light" }, async (page) => {
      const ground = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
      const light = await ground();
      await page.keyboard.press("t");
      await page.waitForFunction((old) => getComputedStyle(document.body).backgroundColor !== old, light);
      const dark = await ground();
      await page.reload();
      await ready(page);
      assert.equal(await ground(), dark);
    }));

  test("explains its keys, and gives the keyboard back", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("?");
      await page.getByRole("dialog", { name: "Help" }).waitFor();
      await page.keyboard.press("Escape");
      await page.keyboard.press("n");
      await page.getByRole("dialog", { name: "New run" }).waitFor();
      await page.keyboard.press("Escape");
      await page.locator("dialog[open]").waitFor({ state: "detached" });
      await page.keyboard.press("k");
      await page.waitForFunction(() => document.activeElement.id === "command-line");
    }));

  test("opens a dialog again before the browser has reported that it closed", () =>
    onPage(DESK, async (page) => {
      for (const [key, name] of [["?", "Help"], ["s", "Share"]]) {
        const dialog = page.getByRole("dialog", { name });
        await page.keyboard.press(key);
        const first = await dialog.elementHandle();
        await first.evaluate((element) => {
          window.addEventListener("close", (event) => event.stopPropagation(), { capture: true, once: true });
          element.close();
        });
        await page.keyboard.press(key);
        await dialog.waitFor();
        await first.dispatchEvent("close");
        await dialog.getByRole("button", { name: "Close" }).click();
        await page.locator("dialog").waitFor({ state: "detached" });
      }
    }));

  test("opens a dialog while the browser has yet to tell that the one before was closed", () =>
    onPage(DESK, async (page) => {
      await page.keyboard.press("?");
      await page.getByRole("dialog", { name: "Help" }).waitFor();
      await page.evaluate(async () => {
        // As on a slow machine: what is drawn takes its effect in a later turn, after everything the browser has to tell.
        const [now, later] = [Date.now, window.setTimeout];
        let ahead = 0;
        Date.now = () => now() + (ahead += 20);
        window.setTimeout = (then, delay, ...rest) => later(then, delay + 50, ...rest);
        const dialog = document.querySelector("dialog");
        const told = new Promise((resolve) => dialog.addEventListener("close", resolve));
        dialog.close();
        document.body.dispatchEvent(new KeyboardEvent("keydown", { key: "n", bubbles: true }));
        await told;
        [Date.now, window.setTimeout] = [now, later];
      });
      await page.getByRole("dialog", { name: "New run" }).waitFor();
    }));

  for (const width of [700, 900, 1100, 1280, 1440]) {
    test(`keeps everything in its column at ${width} pixels`, () =>
      onPage({ viewport: { width, height: 800 } }, async (page) => {
        const outside = await page.locator(".app main").evaluate((main) => {
          const { left, right } = main.getBoundingClientRect();
          const visible = [...main.querySelectorAll("*")].filter((element) => element.checkVisibility({ visibilityProperty: true }));
          return visible
            .filter((element) => {
              const box = element.getBoundingClientRect();
              return box.width > 0 && (box.left < left - 1 || box.right > right + 1);
            })
            .map((element) => element.outerHTML.slice(0, 80));
        });
        assert.deepEqual(outside, []);
      }));
  }

  test("shows one pane at a time on a phone, with places to press that fit a thumb", () =>
    onPage(PHONE, async (page) => {
      for (const [tab, shown] of [["Diagram", ".space-time"], ["Inspector", ".inspector"], ["Requests", ".console"], ["Requests", ".stage"]]) {
        await page.getByRole("button", { name: tab, exact: true }).tap();
        await page.locator(shown).waitFor({ state: "visible" });
        const small = await page.locator("button:visible, select:visible, input:visible").evaluateAll((elements) =>
          elements
            .filter((element) => element.closest(".command, .spot") === null)
            .map((element) => ({ name: element.outerHTML.slice(0, 80), height: (element.closest("label") ?? element).getBoundingClientRect().height }))
            .filter(({ height }) => height < 44),
        );
        assert.deepEqual(small, [], `on ${tab}`);
        const wide = await page.evaluate(() => document.documentElement.scrollWidth > window.innerWidth);
        assert.equal(wide, false, `${tab} fits the screen`);
      }
    }));
});
