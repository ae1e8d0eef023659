// The demos of the JavaScript package, opened as a teacher would who copied them next to a page.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch, open, required, serveFiles } from "./harness.mjs";


let browser;
let files;
before(async () => {
  browser = await launch();
  files = await serveFiles("/", required("QUORATE_PACKAGE"));
});
after(async () => {
  await browser.close();
  await files.stop();
});

async function onDemo(name, body) {
  const { page, problems, close } = await open(browser);
  await page.goto(files.address + name);
  await body(page);
  assert.deepEqual(problems, []);
  await close();
}

test("quorums that overlap show every write, and others do not", () =>
  onDemo("quorums.html", async (page) => {
    const rounds = (least) => page.waitForFunction((least) => Number(document.querySelector("#stale").textContent.split(" of ")[1]) >= least, least);
    await rounds(25);
    const [missed] = (await page.locator("#stale").textContent()).split(" of ").map(Number);
    assert.ok(missed > 0, "R = W = 1 misses some");
    for (const slider of ["R responses", "W replicas"]) await page.getByLabel(slider).press("ArrowRight");
    await page.getByRole("status").filter({ hasText: "2 + 2 is more than 3" }).waitFor();
    // The old count stays until the next frame.
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(done)));
    await rounds(25);
    assert.match(await page.locator("#stale").textContent(), /^0 of /);
  }));

test("the messages of a write are lines in space and time", () =>
  onDemo("spacetime.html", async (page) => {
    await page.locator("svg line.write_answer").first().waitFor({ state: "attached" });
    assert.equal(await page.locator("svg line.lane").count(), 5);
    assert.ok((await page.locator("svg line.write").count()) >= 2, "copies to the other owners");
  }));
