import type { Cli } from "../cli.ts";

/** kubectl rejects this combination. Earlier releases accepted it, so it must not fail a script. */
export async function warnIfForceIsUnused(
  cli: Cli,
  { forceConflicts, serverSide }: { readonly forceConflicts?: boolean; readonly serverSide?: boolean },
): Promise<void> {
  if (forceConflicts && !serverSide)
    await cli.warn(
      "Warning: --force-conflicts has no effect without --server-side. Add --server-side, or omit the flag",
    );
}
