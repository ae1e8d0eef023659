// Uses the TypeScript client that openapi-generator makes from /openapi.json. `tsc` checks this file against its types.
import { Configuration, EventualApi, ResponseError, StatusApi, StrongApi } from "./typescript/index";

/** @type {(found: unknown, expected: unknown) => void} */
function equal(found, expected) {
  const [left, right] = [JSON.stringify(found), JSON.stringify(expected)];
  if (left !== right) throw new Error(`found ${left}, expected ${right}`);
}

/** @type {(request: Promise<unknown>) => Promise<unknown>} */
const failure = (request) => request.catch((error) => (error instanceof ResponseError ? error.response.status : error));

/** @param {string} basePath */
export async function run(basePath) {
  const configuration = new Configuration({ basePath });
  const eventual = new EventualApi(configuration);
  const strong = new StrongApi(configuration);
  const key = "ts/cart ä";

  const written = await eventual.putKey({ key, putRequest: { value: ["milk"] }, w: "1" });
  equal((await eventual.getKey({ key })).value, ["milk"]);
  await eventual.putKey({ key, putRequest: { value: { items: 2 }, context: written.context } });
  equal((await eventual.getKey({ key })).value, { items: 2 });
  equal(await failure(eventual.getKey({ key: "absent" })), 404);
  equal((await eventual.listKeys({ prefix: "ts/" })).keys, [key]);
  const batch = await eventual.runBatch({ batchRequest: { operations: [{ get: key }, { get: "absent" }] } });
  const found = batch.results.map(({ body }) => ("error" in body ? body.error.code : body.value));
  equal(found, [{ items: 2 }, "not_found"]);

  const logo = new Blob([new Uint8Array([137, 80])]);
  await eventual.putKey({ key: "ts-logo", contentType: "image/png" }, { body: logo });
  const { raw } = await eventual.getKeyRaw({ key: "ts-logo", raw: true });
  equal([raw.headers.get("content-type"), [...new Uint8Array(await raw.arrayBuffer())]], ["image/png", [137, 80]]);

  const changed = await eventual.changeKey({ key: "ts-map", changeRequest: { set: { name: "Ada" } } });
  equal([changed.type, changed.value, changed.changed], ["map", { name: "Ada" }, 1]);

  const first = await strong.putStrongKey({ key, strongPutRequest: { value: 1 }, ifNoneMatch: "*" });
  equal(first.revision > 2 ** 32, true);
  const swap = { key, strongPutRequest: { value: 2 }, ifMatch: `"${first.revision}"` };
  const second = await strong.putStrongKey(swap);
  equal(second.revision, first.revision + 1);
  equal(await failure(strong.putStrongKey(swap)), 412);

  const outcome = await strong.runTransaction({
    transactionRequest: { _if: [{ key, revision: second.revision }], then: [{ add: key, amount: 5 }, { get: key }] },
  });
  equal([outcome.succeeded, outcome.results[1]?.value], [true, 7]);
  equal((await new StatusApi(configuration).getStatus()).ready, true);
}
