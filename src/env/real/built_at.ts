/** The time of the executable's commit, or undefined when running from source. scripts/build.ts replaces this file. */
export const builtAtMs: number | undefined = undefined;
