// Runs the calls of scenarios.py on the TypeScript client, whose compiled file is the argument. See driver.py.
import { createInterface } from "node:readline";

const { Client, Lock, QuorateError } = await import(process.argv[2]);
const FUNCTIONS = {
  union: () => (siblings) => [...new Set(siblings.flat())].sort(),
  append: (member) => (value) => [...(value ?? []), member],
  same: () => (value) => value,
  nan: () => NaN,
  set: () => new Set([1]),
};
const objects = [{ Client: (endpoints, { token, timeout_s = 15 } = {}) => new Client(endpoints, { token, timeoutMs: timeout_s * 1000 }) }];

function decode(_, value) {
  if (value?.function) return FUNCTIONS[value.function](value.argument);
  return value?.bytes ? Uint8Array.from(value.bytes) : value;
}

function encode(_, value) {
  if (value instanceof Uint8Array) return { bytes: [...value] };
  if (value instanceof Client || value instanceof Lock || value?.[Symbol.asyncIterator]) return { object: objects.push(value) - 1 };
  return value ?? null;
}

for await (const line of createInterface({ input: process.stdin })) {
  const [number, name, given, options] = JSON.parse(line, decode);
  const member = objects[number][name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())];
  const all = Object.keys(options).length > 0 ? [...given, options] : given;
  let result;
  try {
    const value = typeof member === "function" ? await member.apply(objects[number], all) : member;
    result = { value: name === "next" ? value.value : value };
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    result = { error: [error.code, error.mayHaveTakenEffect, error.message] };
  }
  console.log(JSON.stringify(result, encode));
}
