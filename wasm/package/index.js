// For pages and Workers: once this module is loaded, so is the WebAssembly.
import init from "./quorate.js";

await init();

export * from "./quorate.js";
export { runLab } from "./lab.js";
