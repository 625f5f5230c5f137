/**
 * The version that Wherry reports when it runs from source. packaging/version.test.ts checks that it matches
 * package.json. When the executable is built, scripts/build.ts replaces this file to set the build's full version.
 */
export const version = "0.7.0";
