/** What a row of the tour consists of, and how it is timed. */
import { median } from "../stats.ts";
import type { TourServer } from "./server.ts";

/** Only `run` is timed. It and `check` reject if the work has not succeeded. */
export interface Attempt {
  readonly prepare?: (server: TourServer) => Promise<unknown>;
  readonly run: (server: TourServer) => Promise<string>;
  readonly check?: (server: TourServer, output: string) => Promise<unknown>;
}

/** The least work that gives the same result without Wherry. */
export interface Floor extends Attempt {
  readonly title: string;
  /** How long Wherry waits on purpose. It is added to the measured time. */
  readonly waitSeconds?: number;
}

export interface Operation extends Attempt {
  /** The name for `--only`. */
  readonly name: string;
  readonly title: string;
  /** An earlier operation, on whose result this one builds. */
  readonly needs?: string;
  /** Whether it changes nothing, so that it can be repeated for a median. */
  readonly isRepeatable?: boolean;
  readonly floor: Floor;
}

export interface Timing {
  readonly seconds: number;
  /** Includes `waitSeconds`. */
  readonly floorSeconds: number;
  readonly waitSeconds: number;
  readonly runs: number;
}

/** After a change, Wherry watches the new containers for this long before it reports success. */
export const watchSeconds = 5;

/** An operation is not repeated once it and its floor have taken this long. */
const repeatForSeconds = 4;

export function expectOutput(output: string, expected: string | RegExp): void {
  if (typeof expected === "string" ? output.includes(expected) : expected.test(output)) return;
  throw new Error(`expected ${expected} in the output, which ends with: ${output.slice(-1000)}`);
}

/** A shell command, whose output must contain `expected`. */
export const command = (script: string, expected: string | RegExp = ""): Attempt => ({
  run: (server) => server.shell(script),
  check: async (_, output) => expectOutput(output, expected),
});

async function secondsOf(server: TourServer, attempt: Attempt): Promise<number> {
  await attempt.prepare?.(server);
  const startedMs = performance.now();
  const output = await attempt.run(server);
  const seconds = (performance.now() - startedMs) / 1000;
  await attempt.check?.(server, output);
  return seconds;
}

/** Alternates between the operation and its floor, so that other work on the host affects both alike. */
export async function measure(server: TourServer, operation: Operation, maxRuns: number): Promise<Timing> {
  const own: number[] = [];
  const floor: number[] = [];
  const hasTimeLeft = () => [...own, ...floor].reduce((sum, seconds) => sum + seconds, 0) < repeatForSeconds;
  do {
    own.push(await secondsOf(server, operation));
    floor.push(await secondsOf(server, operation.floor));
  } while (operation.isRepeatable && own.length < maxRuns && hasTimeLeft());
  const { waitSeconds = 0 } = operation.floor;
  return { seconds: median(own), floorSeconds: median(floor) + waitSeconds, waitSeconds, runs: own.length };
}

/** The named operations and those that they need, in the order of `all`. */
export function select(all: readonly Operation[], names: readonly string[]): Operation[] {
  const wanted = new Set(names);
  for (const { name, needs } of all.toReversed()) if (wanted.has(name) && needs !== undefined) wanted.add(needs);
  return all.filter(({ name }) => wanted.has(name));
}
