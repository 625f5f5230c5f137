/** Limits that the simulator's tests share. */

/**
 * Simulations run in virtual time, which limits them. In CI they get only the CPU time that other tests leave, so this
 * real-time limit is only a backstop for an endless loop.
 */
export const simulationTimeoutMs = 900_000;

/** The seeds to run, from `SEEDS=A..B`. Tests with fewer seeds start at 1, and stop at `lastSeed` at the latest. */
export const [firstSeed = 1, lastSeed = 200] = (process.env.SEEDS ?? "1..200").split("..").map(Number);
