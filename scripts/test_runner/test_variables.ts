/** Variables that select the tests' cases, shorten them, or replace what they test. */
const names = [
  ...["ETCD_BESIDE_SEEDS", "FROM", "KUBECTL_RELEASES", "LEGO", "NO_LOAD", "ONLY", "REWRITE", "SEEDS", "SOAK_SECONDS"],
  ...["UPGRADE_FROM", "UPGRADE_TEST", "WHERRY_EXECUTABLE"],
];

export const testVariablesIn = (env: NodeJS.ProcessEnv): string[] =>
  Object.keys(env).filter((name) => names.includes(name) || name.startsWith("WHERRY_TEST_"));
