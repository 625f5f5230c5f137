import nodeCrypto from "node:crypto";
import type { Log } from "../env/log.ts";
import { VirtualClock } from "./clock.ts";
import { stubAgeEncryption } from "./devices/age.ts";
import { synchronousSignatures } from "./devices/web_crypto.ts";
import { SeededRandom } from "./random.ts";
import { Trace, TraceLog } from "./trace.ts";

/** The sources of time, randomness and logging that `simulate` gives to a scenario. */
export interface Simulation {
  readonly seed: number;
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly log: Log;
  readonly trace: Trace;
  /** Aborted when the scenario ends. Pass it to background tasks. */
  readonly signal: AbortSignal;
}

export interface SimulationResult<T> {
  readonly value: T;
  /** SHA-256 of the trace: equal for two runs of the same scenario with the same seed. */
  readonly hash: string;
  readonly lines: readonly string[];
}

/**
 * Thrown when a scenario fails. The message has the seed and the last lines of the trace, and `lines` has the full
 * trace.
 */
export class SimulationFailure extends Error {
  readonly #lines: readonly string[];

  constructor(seed: number, atMs: number, lines: readonly string[], cause: unknown) {
    const text = cause instanceof Error ? cause.message : String(cause);
    const tail = lines.slice(-40).join("\n  ");
    super(`Simulation with seed ${seed} failed at ${atMs} ms: ${text}\n  ${tail}`, { cause });
    this.#lines = lines;
  }

  /** The whole trace. The test runner would print a field, and bury the failure in it. */
  get lines(): readonly string[] {
    return this.#lines;
  }
}

type ScryptCallback = (error: null, key: Buffer) => void;

let isSimulationRunning = false;

/**
 * Runs `scenario` in virtual time, with all randomness derived from `seed`. During the run, globals such as `Date.now`,
 * `setTimeout` and `fetch` throw, which exposes code that bypasses the injected clock or network. Throws a
 * `SimulationFailure` if the scenario fails.
 */
export async function simulate<T>(
  seed: number,
  scenario: (sim: Simulation) => Promise<T>,
): Promise<SimulationResult<T>> {
  if (isSimulationRunning) throw new Error("A simulation is already running in this process: await it first");
  isSimulationRunning = true;
  const clock = new VirtualClock();
  const trace = new Trace(clock);
  const end = new AbortController();
  const sim: Simulation = {
    seed,
    clock,
    trace,
    random: new SeededRandom(seed),
    log: new TraceLog(trace),
    signal: end.signal,
  };
  const restore = stubNondeterministicGlobals();
  try {
    const value = await scenario(sim);
    const hash = trace.hash();
    return { value, hash, lines: trace.lines };
  } catch (error) {
    throw new SimulationFailure(seed, clock.monotonicMs(), trace.lines, error);
  } finally {
    end.abort();
    // Let tasks that wait on the signal finish while the globals are still stubs.
    await clock.advance(0);
    restore();
    isSimulationRunning = false;
  }
}

/**
 * Replaces the globals for time, randomness and network access with stubs that throw. Returns a function that restores
 * them.
 */
function stubNondeterministicGlobals(): () => void {
  const undo: (() => void)[] = [];
  const replace = (owner: object, key: string, value: unknown) => {
    const before = Object.getOwnPropertyDescriptor(owner, key);
    Object.defineProperty(owner, key, { value, configurable: true, writable: true });
    undo.push(() => {
      if (before === undefined) Reflect.deleteProperty(owner, key);
      else Object.defineProperty(owner, key, before);
    });
  };
  const forbid = (owner: object, key: string, name: string) =>
    replace(owner, key, () => {
      throw new Error(`${name} was called in the simulator: use env instead`);
    });

  const RealDate = Date;
  const forbiddenDate = () => {
    throw new Error("Date was used to read the current time in the simulator: use env.clock instead");
  };
  // bcryptjs reads the time only to decide when to yield, so its result is deterministic.
  const now = () => (new Error().stack?.includes("bcryptjs") ? 0 : forbiddenDate());
  replace(
    globalThis,
    "Date",
    new Proxy(RealDate, {
      construct: (target, args) => (args.length === 0 ? forbiddenDate() : Reflect.construct(target, args)),
      apply: forbiddenDate,
      get: (target, key) => (key === "now" ? now : Reflect.get(target, key, target)),
    }),
  );
  forbid(Math, "random", "Math.random");
  for (const name of ["setTimeout", "setInterval", "setImmediate", "fetch"]) forbid(globalThis, name, name);
  forbid(performance, "now", "performance.now");
  forbid(process, "hrtime", "process.hrtime");
  forbid(AbortSignal, "timeout", "AbortSignal.timeout");
  forbid(crypto, "randomUUID", "crypto.randomUUID");
  forbid(crypto, "getRandomValues", "crypto.getRandomValues");
  const forbiddenMethod = (key: string | symbol) => () => {
    throw new Error(`crypto.subtle.${String(key)} was called in the simulator: use env instead`);
  };
  const subtle = new Proxy(synchronousSignatures, { get: (allowed, key) => allowed[key] ?? forbiddenMethod(key) });
  replace(crypto, "subtle", subtle);
  stubAgeEncryption(replace);
  // Replace scrypt with a fast synchronous hash. The real scrypt runs on another thread, and virtual time would advance
  // unpredictably in the meantime.
  replace(nodeCrypto, "scrypt", (input: string, salt: string, bytes: number, _: object, done: ScryptCallback) =>
    done(null, nodeCrypto.createHash("sha512").update(salt).update(input).digest().subarray(0, bytes)),
  );
  return () => {
    for (const step of undo.reverse()) step();
  };
}
