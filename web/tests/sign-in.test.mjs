// The dashboard on two real nodes with TLS and tokens: signing in, what each token may do, revocation and failover.
// The cases share the nodes and the page, and run in order.
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { SignJWT, exportJWK, generateKeyPair } from "jose";
import { serveCluster, until } from "./cluster.mjs";
import { assertAccessible } from "./dashboard.mjs";
import { launch, open } from "./harness.mjs";
import { createCertificates } from "./tls.mjs";

const TOKENS = {
  reader: "read reader-token-0123456789 name=grafana",
  writer: "write writer-token-0123456789",
  admin: "admin admin-token-0123456789 name=%3Cb%3Eops",
  shop: "write shop-token-0123456789 prefix=shop: prefix=cart:",
};
const tokenOf = (user) => TOKENS[user].split(" ")[1];
const urls = [];
let directory, browser, cluster, page, problems, fetchAsAdmin;

const file = (name) => join(directory, name);
const writeTokens = (lines) => writeFile(file("tokens"), `${lines.join("\n")}\n`);
const shows = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const go = (name) => page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name }).click();
const storage = () => page.evaluate(() => JSON.stringify([{ ...sessionStorage }, { ...localStorage }, document.cookie]));

/** Replaces the key set with a new key, and returns a token that it has signed. */
async function issue(alg) {
  const { publicKey, privateKey } = await generateKeyPair(alg);
  await writeFile(file("keys"), JSON.stringify({ keys: [await exportJWK(publicKey)] }));
  const claims = new SignJWT({ quorate_role: "write" }).setIssuer("id").setAudience("quorate").setSubject(alg);
  return claims.setExpirationTime("1h").setProtectedHeader({ alg }).sign(privateKey);
}

async function enter(token) {
  await until("the token field has the focus", () => page.evaluate(() => document.activeElement.id === "token"));
  await page.locator("#token").fill(token);
  await page.keyboard.press("Enter");
}

async function switchTo(user) {
  await page.getByRole("button", { name: "Sign out" }).click();
  await enter(tokenOf(user));
  await page.locator(".user").waitFor();
}

before(async () => {
  directory = await mkdtemp(join(tmpdir(), "quorate-sign-in-"));
  const tls = createCertificates(directory, tokenOf("admin"));
  fetchAsAdmin = tls.send;
  await writeTokens(Object.values(TOKENS));
  await issue("ES256");
  const jwt = ["--jwt-keys-file", file("keys"), "--jwt-issuer", "id", "--jwt-audience", "quorate"];
  const flags = [...tls.flags, ...jwt, "--tokens-file", file("tokens"), "--replication-factor", "2"];
  cluster = await serveCluster(2, flags, { scheme: "https", send: fetchAsAdmin });
  browser = await launch();
  ({ page, problems } = await open(browser, { viewport: { width: 1366, height: 650 }, ignoreHTTPSErrors: true }));
  page.on("request", (sent) => urls.push(sent.url()));
  page.on("websocket", (socket) => urls.push(socket.url()));
  for (const key of ["shop:1", "secret"]) {
    const response = await fetchAsAdmin(`${cluster.nodes[0].address}/api/v1/data/${key}`, { method: "PUT", body: '{"value":1}' });
    assert.equal(response.status, 200);
  }
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
  await rm(directory, { recursive: true, force: true });
});

test("a link leads through the sign-in, which rejects a wrong token", async () => {
  await page.goto(`${cluster.nodes[0].address}/#/raft`);
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  assert.equal(await page.locator("#token-error").textContent(), "");
  for (const wrong of ["wrong-token-0123456789", "wrong-tøken-€"]) {
    await enter(wrong);
    await shows("#token-error", "does not know this token");
  }
  await assertAccessible(page);
  await enter(` ${tokenOf("reader")} `);
  await shows(".user", "grafana (read)");
  await shows(".raft-members", "leader");
  await page.locator('.dashboard[data-state="connected"]').waitFor();
  assert.ok(urls.some((url) => url.startsWith("wss://")));
});

test("the token survives a reload, and is gone after signing out", async () => {
  await page.reload();
  await shows(".user", "grafana");
  assert.ok(!(await page.evaluate(() => JSON.stringify({ ...localStorage }))).includes("-token-"));
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  assert.ok(!(await storage()).includes("-token-"));
  assert.doesNotMatch(await page.locator("body").textContent(), /node-1/);
  await enter(tokenOf("reader"));
});

test("each role is told how to enable writing, and only an admin can write by default", async () => {
  await page.goto(`${cluster.nodes[0].address}/#/keys/eventual/secret`);
  await shows(".read-only", /has the read role.*admin token.*write token on a node started with --dashboard-write/);
  await switchTo("writer");
  await shows(".read-only", /start the node with --dashboard-write, or sign in with an admin token/);
  await switchTo("admin");
  await shows(".user", "<b>ops (admin)");
  await page.locator("#key-value").fill("2");
  assert.equal(await page.locator(".read-only").count(), 0);
  await page.getByRole("button", { name: /^Save/ }).click();
  await until("it is written", async () => (await (await fetchAsAdmin(`${cluster.nodes[1].address}/api/v1/data/secret`)).json()).value === 2);
});

test("signing out asks before it discards unsaved edits", async () => {
  await shows(".key-status", "Saved.");
  await page.locator("#key-value").fill('"private"');
  const dismissed = page.waitForEvent("dialog").then((dialog) => dialog.dismiss());
  await Promise.all([dismissed, page.getByRole("button", { name: "Sign out" }).click()]);
  assert.equal(await page.locator("#key-value").inputValue(), '"private"');
  page.once("dialog", (dialog) => dialog.accept());
  await switchTo("reader");
  assert.equal(await page.locator("#key-value").inputValue(), "2");
});

test("a token with prefixes gets its keys, and an explanation on the other pages", async () => {
  await go("Overview");
  await switchTo("shop");
  problems.length = 0;
  await shows(".key-rows", "shop:1");
  assert.doesNotMatch(await page.locator("body").textContent(), /secret/);
  for (const name of ["Overview", "Nodes", "Ring", "Raft", "Trace"]) {
    await go(name);
    await shows("main .message", /Your token cannot open this page.*shop:.*cart:/);
  }
  assert.equal(await page.locator(".health-verdict").count(), 0);
  assert.deepEqual(problems.filter((problem) => problem.includes("403")), []);
  await assertAccessible(page);
});

test("a revoked token ends the session, and says so", async () => {
  await switchTo("reader");
  await page.locator('.dashboard[data-state="connected"]').waitFor();
  await writeTokens([TOKENS.writer, TOKENS.admin]);
  await shows("#token-error", "revoked");
  assert.ok(!(await storage()).includes("-token-"));
  await until("the title says so", async () => /Sign in/.test(await page.title()));
});

test("after a revocation no dialog blocks the form, and only the same user gets the unsaved edits back", async () => {
  const [renewed, other] = ["admin renewed-token-0123456789 name=%3Cb%3Eops", "admin other-token-0123456789 name=other"];
  await enter(tokenOf("admin"));
  await page.goto(`${cluster.nodes[0].address}/#/keys/eventual/secret`);
  await page.locator("#key-value").fill('"private"');
  await page.getByRole("button", { name: /^Delete/ }).first().click();
  await page.locator("dialog[open]").waitFor();
  for (const [line, shown] of [[renewed, '"private"'], [other, "2"]]) {
    await writeTokens([line]);
    await shows("#token-error", "revoked");
    await enter(line.split(" ")[1]);
    await page.locator('.dashboard[data-state="connected"]').waitFor();
    assert.equal(await page.locator("#key-value").inputValue(), shown);
  }
  await writeTokens([TOKENS.writer, TOKENS.admin]);
  await shows("#token-error", "revoked");
});

test("a JWT signs in until its key is removed", async () => {
  for (const alg of ["RS256", "ES256", "EdDSA"]) {
    const token = await issue(alg);
    const whoami = () => page.request.get(`${cluster.nodes[0].address}/api/v1/whoami`, { headers: { authorization: `Bearer ${token}` } });
    await until("the key is loaded", async () => (await whoami()).ok());
    await enter(token);
    await shows(".user", `${alg} (write)`);
    await page.locator('.dashboard[data-state="connected"]').waitFor();
    await writeFile(file("keys"), '{"keys": []}');
    await shows("#token-error", "revoked");
  }
});

test("the session fails over to another node, and no URL ever holds a token", async () => {
  await enter(tokenOf("admin"));
  await shows("header .source", "via node-1");
  await page.locator('.dashboard[data-state="connected"]').waitFor();
  await cluster.nodes[0].kill();
  await shows("header .source", "via node-2");
  await page.locator('.dashboard[data-state="connected"]').waitFor();
  assert.deepEqual(urls.filter((url) => url.includes("-token-")), []);
  assert.deepEqual(problems.filter((problem) => /uncaught|Content Security/.test(problem)), []);
});
