// What the tests of the dashboard's frame share.
import assert from "node:assert/strict";
import { audit } from "./axe.mjs";

/** Asserts that axe finds no violation, and that the page does not scroll sideways. */
export async function assertAccessible(page) {
  const violations = await audit(page);
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html.slice(0, 120)).join(" · ")}`);
  assert.deepEqual(found, [], page.url());
  assert.ok(await page.evaluate(() => document.body.scrollWidth <= innerWidth), `${page.url()} is too wide`);
}

/** Rewrites a real node's snapshot into that of a cluster of `count` nodes, of which the last is dead. */
export function enlarge(hello, count) {
  const [report] = hello.nodes;
  const names = Array.from({ length: count }, (_, index) => `node-${index + 1}`).sort();
  const isDead = (node) => node === `node-${count}`;
  const members = names.map((node) => ({ ...report.view.members[0], node, state: isDead(node) ? "Dead" : "Alive" }));
  const view = (node) => ({ ...report.view, node, members, process: isDead(node) ? "crashed" : "running" });
  const token = (_, index) => ({ hash: Math.imul(index + 1, 2_654_435_761) >>> 0, owner: Math.floor(index / 64) });
  const tokens = Array.from({ length: count * 64 }, token).sort((one, other) => one.hash - other.hash);
  const nodes = names.map((node) => ({ ...report, node, view: view(node) }));
  return { ...hello, nodes, events: [], ring: { ...hello.ring, owners: names, tokens } };
}
