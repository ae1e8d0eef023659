export * from "./quorate.js";
export * from "./lab.js";
