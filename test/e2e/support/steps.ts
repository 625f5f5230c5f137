import { test } from "bun:test";

/**
 * Returns a function that declares tests which build on each other. After a failure, `printLogs` runs, and the later
 * steps fail at once instead of timing out.
 */
export function dependentSteps(printLogs: () => Promise<void> | void) {
  let unfinished: string | undefined;
  return (name: string, body: () => Promise<void> | void): void =>
    test(name, async () => {
      if (unfinished !== undefined) throw new Error(`an earlier step failed: ${unfinished}`);
      unfinished = name;
      try {
        await body();
      } catch (error) {
        await printLogs();
        throw error;
      }
      unfinished = undefined;
    });
}
