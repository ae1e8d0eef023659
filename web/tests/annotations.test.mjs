// The viewer picks events and places linearization points by mouse, finger and keyboard, without forking the run.
import assert from "node:assert/strict";
import { test } from "node:test";
import { audit } from "./axe.mjs";
import { open } from "./harness.mjs";
import { shared } from "./pages.mjs";

async function visit(options, fragment, body) {
  const { page, problems, close } = await open(shared.browser, { reducedMotion: "reduce", ...options });
  try {
    await page.goto(shared.files.address + fragment);
    // This also waits until the drawing has been scaled.
    await page.locator(".spot").first().scrollIntoViewIfNeeded();
    await body(page, (hasText) => page.locator("#sheet-about", { hasText }).waitFor({ state: "attached" }));
    assert.equal(await page.locator(".demo").getAttribute("data-state"), "still");
    assert.equal(await page.locator(".demo").getAttribute("data-step"), fragment.split("=").at(-1), "no key has changed the step");
    assert.deepEqual([...problems, ...(await audit(page, ".demo-stage"))], []);
  } finally {
    await close();
  }
}

test("one picked event shows its past, and two show their relation", () =>
  visit({}, "#demo=happens-before&step=7", async (page, states) => {
    const event = (name) => page.getByRole("button", { name: `Event ${name}:` });
    await event("b3").click({ force: true });
    await states("4 events happened before b3");
    await event("c2").click({ force: true });
    await states("b3 and c2 are concurrent");
    for (const name of ["b2", "a1"]) await event(name).press("Enter");
    await states("a1 happened before b2. a1 → b1 → b2");
  }));

test("a linearization point follows a tap, a drag and the keys, and stays in its interval", () =>
  visit({ viewport: { width: 390, height: 664 }, hasTouch: true }, "#demo=linearizability&step=4", async (page, states) => {
    const slider = page.getByRole("slider", { name: "Alice: write eggs" });
    const [early, right, late] = ["Bob read milk, but the register held eggs", "explains every read", "Carol read eggs, but"];
    await states(early);
    await slider.tap({ force: true });
    await states(right);
    const { x, y, width, height } = await slider.boundingBox();
    await page.mouse.move(x + width / 2, y + height / 2);
    await page.mouse.down();
    await page.mouse.move(x + width + 8, y + 2 * height, { steps: 3 });
    await states(late);
    await page.mouse.up();
    await slider.and(page.locator('[aria-valuenow="100"]')).waitFor();
    await slider.press("Home");
    await states(early);
    for (let presses = 0; presses < 10; presses++) await page.keyboard.press("ArrowRight");
    await states(right);
    await page.keyboard.press("ArrowDown");
    await page.locator('.spot:focus[aria-label="Bob: read milk"]').waitFor();
  }));
