// Touches a drawing as a person does: with the mouse, or with a finger on a touch screen.

/** The element of a spot, such as "Node A", "Link A–B", "Client alice" or "Message A→B". Messages have one while paused. */
export const spot = (page, name) => page.locator(`.spot[data-spot="${name}"]`).first();

const menu = (page) => page.locator(".spot-menu");

async function hit(locator, options = {}) {
  const hasTouch = await locator.evaluate(() => navigator.maxTouchPoints > 0);
  await (hasTouch ? locator.tap(options) : locator.click(options));
}

/** Closes the menu, if one is open. */
export async function dismiss(page) {
  if (await menu(page).count()) await menu(page).press("Escape");
  await menu(page).waitFor({ state: "detached" });
}

/** Presses a spot, which opens its menu. With `shift`, it marks a node instead. */
export async function press(page, name, { shift = false } = {}) {
  await dismiss(page);
  // This also waits until the drawing has been scaled, and stands still.
  await spot(page, name).scrollIntoViewIfNeeded();
  // The stage beneath the element receives the pointer.
  await hit(spot(page, name), { force: true, modifiers: shift ? ["Shift"] : [] });
  if (!shift) await menu(page).waitFor();
}

/** Chooses an entry of the open menu. */
export async function choose(page, entry) {
  await hit(page.getByRole("menuitem", { name: entry, exact: true }));
  await menu(page).waitFor({ state: "detached" });
}

/** Chooses an entry of a spot's menu. */
export async function touch(page, name, entry) {
  await press(page, name);
  await choose(page, entry);
}

/** The names of the entries of a spot's menu. */
export async function entries(page, name) {
  await press(page, name);
  const names = await page.getByRole("menuitem").evaluateAll((items) => items.map((item) => item.ariaLabel ?? item.textContent));
  await dismiss(page);
  return names;
}

/** Lets a client "Read" or "Write". Fields that are not given keep their suggestions. */
export async function request(page, client, entry, { key, value, via } = {}) {
  await press(page, `Client ${client}`);
  if (key !== undefined) await menu(page).getByRole("textbox", { name: "key" }).fill(key);
  if (value !== undefined) await menu(page).getByRole("textbox", { name: "Value" }).fill(value);
  if (via !== undefined) await menu(page).getByRole("combobox").selectOption(via);
  await choose(page, entry);
}
