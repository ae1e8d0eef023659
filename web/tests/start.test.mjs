// The start page's cluster, and what has to arrive before it is seen.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { open, required } from "./harness.mjs";
import { shared } from "./pages.mjs";
import { compressed } from "./phone.mjs";

const FIRST_PICTURE_BYTES_MAX = 60_000;

async function onPage(body) {
  const { page, close } = await open(shared.browser, { viewport: { width: 390, height: 664 }, reducedMotion: "reduce" });
  await body(page).finally(close);
}

const scores = (page, hasText) => page.locator(".live-cluster .score", { hasText }).waitFor();

test("crashes make writes fail, and only wiped disks lose one", () =>
  onPage(async (page) => {
    await page.goto(shared.files.address);
    await scores(page, "1 acknowledged0 failed0 lost");
    for (const node of "ABCDE") {
      await page.getByRole("button", { name: `Crash ${node}` }).click();
      await page.getByRole("button", { name: `Restart ${node}` }).waitFor();
    }
    await scores(page, /[1-9] failed0 lost/);
    const wipes = page.getByRole("button", { name: "Wipe disk" });
    for (let left = await wipes.count(); left > 0; left--) {
      await wipes.first().click();
      await wipes.nth(left - 1).waitFor({ state: "detached" });
    }
    await scores(page, /[1-9] lost/);
    await page.getByRole("button", { name: "Start over" }).click();
    await scores(page, "1 acknowledged0 failed0 lost");
  }));

test("the first picture needs no module, and no module waits for another", () =>
  onPage(async (page) => {
    // No module arrives.
    await page.context().route("**/*.wasm", () => {});
    const modules = ["quorate-web_bg.wasm", "worker_bg.wasm"];
    const requests = modules.map((name) => page.context().waitForEvent("request", (request) => request.url().endsWith(name)));
    await page.goto(shared.files.address, { waitUntil: "commit" });
    await Promise.all(requests);
    await page.locator(".first-picture .machine").nth(4).waitFor();

    const blocking = await page.evaluate(() =>
      performance.getEntriesByType("resource").flatMap((it) => (it.renderBlockingStatus === "blocking" ? [it.name] : [])),
    );
    let bytes = 0;
    for (const name of ["index.html", ...blocking.map((url) => url.slice(shared.files.address.length))]) {
      bytes += (await compressed(join(required("QUORATE_PAGE"), name))).length;
    }
    assert.ok(bytes <= FIRST_PICTURE_BYTES_MAX, `${bytes} bytes`);
  }));
