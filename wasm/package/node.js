// For Node: as index.js, with the WebAssembly read from the disk.
import { readFileSync } from "node:fs";
import { initSync } from "./quorate.js";

initSync({ module: readFileSync(new URL("./quorate_bg.wasm", import.meta.url)) });

export * from "./quorate.js";
export { runLab } from "./lab.js";
