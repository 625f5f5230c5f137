/** Preloaded by scripts/fuzz.ts. Multiplies each property's runs by FUZZ_FACTOR, and randomizes fixed seeds. */
import { mock } from "bun:test";
import * as fastCheck from "fast-check";

const factor = Number(process.env.FUZZ_FACTOR ?? 10);
const seed = process.env.FUZZ_SEED === undefined ? undefined : Number(process.env.FUZZ_SEED);
const real = { ...fastCheck };
const assert = new Proxy(real.assert, {
  apply: (target, self, [property, parameters = {}]) =>
    Reflect.apply(target, self, [property, { ...parameters, seed, numRuns: (parameters.numRuns ?? 100) * factor }]),
});

mock.module("fast-check", () => ({ ...real, assert }));
