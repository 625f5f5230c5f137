/** Limits that the simulator's tests share. */

/**
 * The real-time limit of a simulation, which is only a backstop for an endless loop. Simulations have their own limits
 * in virtual time, and in CI they get only the CPU time that other tests leave.
 */
export const simulationTimeoutMs = 900_000;

/** The seeds to run, from `SEEDS=A..B`. Tests with fewer seeds start at 1, and stop at `lastSeed` at the latest. */
export const [firstSeed = 1, lastSeed = 200] = (process.env.SEEDS ?? "1..200").split("..").map(Number);
