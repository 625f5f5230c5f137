/** For scripts/fuzz.ts: every property is tried as many times more as FUZZ_FACTOR says, from a new seed. */
import { mock } from "bun:test";
import * as fastCheck from "fast-check";

const factor = Number(process.env.FUZZ_FACTOR ?? 10);
const real = { ...fastCheck.default };
const assert = new Proxy(real.assert, {
  apply: (target, self, [property, parameters = {}]) =>
    Reflect.apply(target, self, [
      property,
      { ...parameters, seed: undefined, numRuns: (parameters.numRuns ?? 100) * factor },
    ]),
});

mock.module("fast-check", () => ({ ...real, assert, default: { ...real, assert } }));
