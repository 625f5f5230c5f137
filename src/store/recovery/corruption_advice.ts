/**
 * The advice appended to every error about corrupt files. In practice, only the user of a single-server cluster needs
 * to act on it, because a member of a multi-server cluster recovers automatically.
 */
export const corruptionAdvice =
  "Nothing was changed. Restore the data directory from a backup. Or, if this is the cluster's only server, start it with --recover snapshot, " +
  "which continues from the intact data, reports what was lost, and keeps the damaged files";
