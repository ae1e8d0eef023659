export type Lab = "broadcast" | "counter" | "siblings" | "register" | "consensus";

export interface LabOptions {
  /** The number of seeds for each stage. Defaults to 50. */
  seeds?: number;
  /** The first of them. Defaults to 0. */
  first_seed?: number;
}

export interface LabFailure {
  stage: "no faults" | "unreliable network" | "partitions" | "crashes";
  /** The seed that found it, or null for a fixed schedule. */
  seed: number | null;
  /** The broken guarantee, and the operations that show it. */
  reason: string;
  /** The line of the code that threw an exception, or null. */
  line: number | null;
  /** The minimised run: its faults, requests and responses, and the lines that the nodes logged. */
  log: string[];
}

export interface LabResult {
  passed: boolean;
  runs: number;
  messages_per_operation: number;
  failure: LabFailure | null;
}

/** Judges a node's source code. The code runs without a sandbox. */
export function runLab(lab: Lab, source: string, options?: LabOptions): Promise<LabResult>;
