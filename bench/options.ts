/** A benchmark's command line. Bad input prints the usage, and exits with status 2. */
import { type ParseArgsOptionsConfig, parseArgs } from "node:util";
import { describeError } from "../src/env/log.ts";

export function readCommandLine<const Options extends ParseArgsOptionsConfig>(usage: string, options: Options) {
  function usageError(text: string): never {
    console.error(`error: ${text}\n\n${usage}`);
    process.exit(2);
  }
  if (process.argv.includes("--help") || process.argv.includes("-h")) {
    console.log(usage);
    process.exit(0);
  }
  try {
    const { values } = parseArgs({ options });
    const count = (name: keyof typeof values & string, least = 1): number => {
      const text = String(values[name]);
      if (/^\d+$/.test(text) && Number(text) >= least) return Number(text);
      return usageError(`--${name} "${text}" must be a whole number of at least ${least}`);
    };
    return { values, count, usageError };
  } catch (error) {
    return usageError(describeError(error));
  }
}
