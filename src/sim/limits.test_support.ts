/** Limits that the simulator's tests share. */

/**
 * The real-time limit of a simulation, which only guards against an endless loop. It is generous because simulations
 * have their own limits in virtual time, and because in CI they run at a lower priority than other tests.
 */
export const simulationTimeoutMs = 1_800_000;

/**
 * The range of seeds to run, from `SEEDS=A..B`. A test that runs only a few seeds ignores `firstSeed` and starts at 1,
 * but never goes beyond `lastSeed`.
 */
export const [firstSeed = 1, lastSeed = 200] = (process.env.SEEDS ?? "1..200").split("..").map(Number);
