// Takes the pictures of the README and the manual, in both themes: node screenshots.mjs DIRECTORY
// Run by `cargo xtask screenshots`. Every picture of the sandbox is of the same run, at a moment that is reached and not slept for.
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { put, serveCluster, until } from "./cluster.mjs";
import { launch, load, open, serveFiles } from "./harness.mjs";

const [directory] = process.argv.slice(2);
if (!directory) {
  console.error("usage: node screenshots.mjs DIRECTORY");
  process.exit(2);
}

const DESK = { viewport: { width: 1440, height: 900 } };
const PHONE = { viewport: { width: 360, height: 780 }, hasTouch: true, isMobile: true, deviceScaleFactor: 2 };

/** The moment of all pictures: a write that one of its owners missed, because the link to it is cut. */
async function setTheScene(page) {
  await page.locator('.app[data-state="ready"]').waitFor();
  const act = page.getByRole("button", { name: "Requests", exact: true });
  const isPhone = page.viewportSize().width === PHONE.viewport.width;
  if (isPhone) await act.tap();
  await page.getByLabel("Speed").selectOption("1/100");
  await type(page, "cut A > D");
  await type(page, "put cart milk");
  await answered(page, "put cart milk");
  await type(page, "put cart milk, eggs");
  await answered(page, "put cart milk, eggs");
  await page.locator("#command-line").blur();
  await page.keyboard.press("Space");
  await page.locator(".console .history button").last().evaluate((row) => row.click());
  await page.locator(".inspector", { hasText: "W = 2 met" }).waitFor({ state: "attached" });
  // What the nodes hold comes with the next picture of the cluster.
  await page.locator(".inspector", { hasText: "Why did D miss it?" }).waitFor({ state: "attached" });
  if (isPhone) await page.getByRole("button", { name: "Inspector", exact: true }).tap();
}

async function type(page, line) {
  await page.locator("#command-line").fill(line);
  await page.locator("#command-line").press("Enter");
}

const answered = (page, what) =>
  page.locator(".console .history li", { hasText: what }).last().locator(".outcome", { hasText: "ok" }).waitFor({ state: "attached" });

/** The pictures: a name, how large the window is, and what is done before it is taken. */
const PICTURES = [
  ["first-visit", { ...DESK, defaultPanes: true }, async () => {}],
  ["workbench", DESK, setTheScene],
  ["help", DESK, (page) => page.keyboard.press("?")],
  ["palette", DESK, (page) => page.keyboard.press("Control+k")],
  ["phone", PHONE, setTheScene],
  ...["History", "Metrics"].map((view) => [
    view === "Vector clocks" ? "versions" : view.toLowerCase(),
    DESK,
    async (page) => {
      await setTheScene(page);
      await page.locator(".view-menu summary").click();
      await page.getByRole("button", { name: view, exact: true }).click();
    },
  ]),
];

/** The same picture in a quarter of the bytes: the browser writes WebP, but not of itself. */
async function smaller(page, png) {
  const base64 = await page.evaluate(async (source) => {
    const image = new Image();
    image.src = source;
    await image.decode();
    const canvas = document.createElement("canvas");
    [canvas.width, canvas.height] = [image.width, image.height];
    canvas.getContext("2d").drawImage(image, 0, 0);
    return canvas.toDataURL("image/webp", 0.8).split(",")[1];
  }, `data:image/png;base64,${png.toString("base64")}`);
  return Buffer.from(base64, "base64");
}

/** The steps that the README shows. */
const DEMO_STEPS = ["consistent-hashing&step=12", "vector-clocks&step=8", "merkle-trees&step=9", "raft&step=9"];

/**
 * Runs in the page. A canvas is painted a frame after its step is rendered.
 * @returns {boolean}
 */
function isPainted() {
  const canvas = document.querySelector("canvas");
  return canvas.toDataURL() !== canvas.cloneNode().toDataURL();
}

/** A picture of these steps, two in a row. */
async function collage(colorScheme) {
  const { page, problems, close } = await open(browser, { viewport: { width: 1120, height: 680 }, colorScheme });
  const images = [];
  for (const step of DEMO_STEPS) {
    await page.goto("about:blank");
    await page.goto(`${files.address}#demo=${step}`);
    await page.locator('.demo[data-state="still"]').waitFor();
    await page.waitForFunction(isPainted);
    images.push(`<img src="data:image/png;base64,${(await page.screenshot({ animations: "disabled" })).toString("base64")}">`);
  }
  await page.setViewportSize({ width: 1800, height: 1098 });
  const style = "body { display: grid; grid-template-columns: 1fr 1fr; gap: 4px; margin: 4px; background: gray } img { width: 100% }";
  await page.goto("about:blank");
  await page.setContent(`<style>${style}</style>${images.join("")}`);
  const png = await page.screenshot();
  if (problems.length > 0) throw new Error(problems.join("\n"));
  await close();
  return png;
}

/** Waits until the first chart has this many points. */
const charted = (page, points) =>
  until(`${points} points are charted`, async () => (await page.locator(".trend-line").first().getAttribute("d")).split(/[ML]/).length > points);

/** Takes the dashboard's overview in both themes, on five real nodes of which one has died under load. */
async function dashboard() {
  const { nodes, stop } = await serveCluster(5, ["--cluster", "shop"]);
  let isDone = false;
  const writes = (async () => {
    for (let number = 0; !isDone; number += 1) await put(nodes[number % 2], `user:${number}`, { visits: number });
  })();
  try {
    const { page, close } = await open(browser, { viewport: { width: 1366, height: 800 } });
    await load(page, nodes[0].address);
    await page.locator(".health-verdict.healthy").waitFor();
    await charted(page, 9);
    await nodes[4].kill();
    await page.locator('tr[data-node="node-5"]', { hasText: "dead" }).waitFor();
    await charted(page, 15);
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      const png = await page.screenshot({ animations: "disabled" });
      await writeFile(join(directory, `dashboard-${colorScheme}.webp`), await smaller(blank, png));
    }
    await close();
  } finally {
    isDone = true;
    await writes.finally(stop);
  }
}

await mkdir(directory, { recursive: true });
const browser = await launch();
const files = await serveFiles();
const blank = await browser.newPage();
try {
  await dashboard();
  for (const colorScheme of ["light", "dark"]) {
    await writeFile(join(directory, `demos-${colorScheme}.webp`), await smaller(blank, await collage(colorScheme)));
    for (const [name, options, prepare] of PICTURES) {
      const { page, problems, close } = await open(browser, { ...options, colorScheme, reducedMotion: "no-preference" });
      await load(page, files.address);
      await page.locator('.app[data-state="ready"]').waitFor();
      await prepare(page);
      const png = await page.screenshot({ animations: "disabled" });
      await writeFile(join(directory, `${name}-${colorScheme}.webp`), await smaller(blank, png));
      if (problems.length > 0) throw new Error(`${name}: ${problems.join("\n")}`);
      await close();
    }
  }
} finally {
  await browser.close();
  await files.stop();
}
