/** The end of every text about files that cannot be trusted: what to do. One of several servers does it by itself. */
export const corruptionAdvice =
  "Nothing was changed. Restore the data directory from a backup. Or, if this is the cluster's only server, start it with --recover snapshot, " +
  "which continues from the intact data, reports what was lost, and keeps the damaged files";
