/** Limits that the simulator's tests share. */

/**
 * The wall-clock timeout of a simulation test. It only needs to catch endless loops, because simulations have their own
 * timeouts in virtual time. The value is generous because CI runs simulations at a low priority.
 */
export const simulationTimeoutMs = 1_800_000;

/**
 * The range of random seeds to run, from the environment variable `SEEDS=A..B`. Tests that run only a few seeds ignore
 * `firstSeed`: they start at 1, and never go beyond `lastSeed`.
 */
export const [firstSeed = 1, lastSeed = 200] = (process.env.SEEDS ?? "1..200").split("..").map(Number);
