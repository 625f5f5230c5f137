/**
 * The version when Wherry runs from source; packaging/version.test.ts checks that package.json has the same one. In the
 * executable, scripts/build.ts replaces this file with one that has the full version of the build.
 */
export const version = "0.2.0";
