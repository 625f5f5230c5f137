/** Where this version's packages are published. scripts/build.ts replaces this file if it gets --download-url. */
export const releaseUrl: string | undefined = undefined;
