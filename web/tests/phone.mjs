// Serves the built page as a phone gets it from a good host: compressed, over a slow connection that all its files share.
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { brotliCompress, constants } from "node:zlib";
import { promisify } from "node:util";
import { contentType, required } from "./harness.mjs";

/** 1.6 Mbit/s, and the time that a request takes at least: what browsers call slow 4G. */
const BYTES_A_SECOND = 200_000;
const LATENCY_MS = 150;
const SLICE_BYTES = 4_000;

const compress = promisify(brotliCompress);

/** The bytes of a file as a release of the server sends them. */
export async function compressed(file) {
  const bytes = await readFile(file);
  return compress(bytes, { params: { [constants.BROTLI_PARAM_QUALITY]: 11, [constants.BROTLI_PARAM_SIZE_HINT]: bytes.length } });
}

/** Serves these files of the page, which are compressed first. Gives the address, and `stop`. */
export async function servePhone(names) {
  const root = required("QUORATE_PAGE");
  const files = new Map(await Promise.all(names.map(async (name) => [name, await compressed(join(root, name))])));
  let free = 0;
  const server = createServer(async (request, response) => {
    const name = new URL(request.url, "http://localhost").pathname.slice(1) || "index.html";
    const bytes = files.get(name);
    await delay(LATENCY_MS);
    response.writeHead(bytes ? 200 : 404, { "content-type": contentType(name), ...(bytes && { "content-encoding": "br" }) });
    // The files of a closed tab must not take the connection from the next visit.
    for (let sent = 0; sent < (bytes?.length ?? 0) && !response.destroyed; sent += SLICE_BYTES) {
      free = Math.max(Date.now(), free) + (SLICE_BYTES / BYTES_A_SECOND) * 1_000;
      await delay(free - Date.now());
      response.write(bytes.subarray(sent, sent + SLICE_BYTES));
    }
    response.end();
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const stop = async () => {
    server.closeAllConnections();
    server.close();
    await once(server, "close");
  };
  return { address: `http://127.0.0.1:${server.address().port}/`, stop };
}
