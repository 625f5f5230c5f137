/** Separate from source.ts, which would add zod to the console. */
export const sourcesPath = "/wherry/v1/sources";
