/** The version of this executable. packaging/version.test.ts checks that package.json has the same one. */
export const version = "0.1.0";
