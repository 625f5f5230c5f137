import type { Cli } from "../cli.ts";

/**
 * Warns if --force-conflicts is used without --server-side. kubectl rejects this combination, but versions before 0.2.1
 * accepted it, so an error would break scripts.
 */
export async function warnIfForceConflictsHasNoEffect(
  cli: Cli,
  { forceConflicts, serverSide }: { readonly forceConflicts?: boolean; readonly serverSide?: boolean },
): Promise<void> {
  if (forceConflicts && !serverSide)
    await cli.warn(
      "Warning: --force-conflicts has no effect without --server-side. Add --server-side, or omit the flag",
    );
}
