// Uses the TypeScript client that openapi-generator makes from /openapi.json. `tsc` checks this file against its types.
import { Configuration, DefaultApi, ResponseError } from "./typescript/index";

/** @type {(found: unknown, expected: unknown) => void} */
function equal(found, expected) {
  const [left, right] = [JSON.stringify(found), JSON.stringify(expected)];
  if (left !== right) throw new Error(`found ${left}, expected ${right}`);
}

/** @type {(request: Promise<unknown>) => Promise<unknown>} */
const failure = (request) => request.catch((error) => (error instanceof ResponseError ? error.response.status : error));

/** @param {string} basePath */
export async function run(basePath) {
  const api = new DefaultApi(new Configuration({ basePath }));
  const key = "ts/cart ä";

  const written = await api.putApiV1DataKey({ key, putRequest: { value: ["milk"] }, w: "1" });
  equal((await api.getApiV1DataKey({ key })).value, ["milk"]);
  await api.putApiV1DataKey({ key, putRequest: { value: { items: 2 }, context: written.context } });
  equal((await api.getApiV1DataKey({ key })).value, { items: 2 });
  equal(await failure(api.getApiV1DataKey({ key: "absent" })), 404);
  equal((await api.getApiV1Keys({ prefix: "ts/" })).keys, [key]);
  const batch = await api.postApiV1Batch({ batchRequest: { operations: [{ get: key }, { get: "absent" }] } });
  const found = batch.results.map(({ body }) => ("error" in body ? body.error.code : body.value));
  equal(found, [{ items: 2 }, "not_found"]);

  const changed = await api.postApiV1DataKey({ key: "ts-map", changeRequest: { set: { name: "Ada" } } });
  equal([changed.type, changed.value, changed.changed], ["map", { name: "Ada" }, 1]);

  const first = await api.putApiV1StrongDataKey({ key, strongPutRequest: { value: 1 }, ifNoneMatch: "*" });
  equal(first.revision > 2 ** 32, true);
  const swap = { key, strongPutRequest: { value: 2 }, ifMatch: `"${first.revision}"` };
  const second = await api.putApiV1StrongDataKey(swap);
  equal(second.revision, first.revision + 1);
  equal(await failure(api.putApiV1StrongDataKey(swap)), 412);

  const outcome = await api.postApiV1StrongTransaction({
    transactionRequest: { _if: [{ key, revision: second.revision }], then: [{ add: key, amount: 5 }, { get: key }] },
  });
  equal([outcome.succeeded, outcome.results[1]?.value], [true, 7]);
  equal((await api.getApiV1Status()).ready, true);
}
