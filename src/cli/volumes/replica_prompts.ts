/**
 * Helpers that `wherry volume promote` and `wherry volume copies` share: resolving the volume argument, and asking for
 * confirmation.
 */

import type { Client } from "../../client/client.ts";
import { readLines } from "../../client/rest/watch.ts";
import { volumeOfClaim } from "../../cluster/inventory/volume_items.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { rejectEmptyNamespace } from "../global_flags.ts";

/**
 * Resolves an argument to a PersistentVolume name. Accepts a claim in the current namespace, or the name of a
 * PersistentVolume, even a deleted one.
 */
export async function volumeNameOf(cli: Cli, client: Client, argument: string): Promise<string> {
  const name = argument.replace(/^pvc?\//, "");
  if (argument.startsWith("pv/")) return name;
  rejectEmptyNamespace(cli.flags);
  const { namespace } = await cli.session();
  const claim = await client.get(persistentVolumeClaimKind, { namespace, name }).catch((error) => {
    if (!isNotFound(error) || !name.startsWith("pvc-")) throw error;
  });
  if (claim === undefined) return name;
  if (!claim.spec.volumeName) throw new Error(`claim "${namespace}/${name}" has no volume yet`);
  const { volumeName } = claim.spec;
  const volume = await client.get(persistentVolumeKind, { name: volumeName }).catch((error) => {
    if (!isNotFound(error)) throw error;
  });
  // A user can set `volumeName` to any volume, so check that the claim was really bound to this one. If the
  // PersistentVolume has been deleted (copies of its data may remain), check the claim's phase instead, which only the
  // volume binder can set.
  if (volume === undefined ? claim.status.phase === "Pending" : !volumeOfClaim(claim, [volume]))
    throw new Error(
      `claim "${namespace}/${name}" is not bound to the volume ${volumeName}; see "wherry describe pvc ${name}"`,
    );
  return volumeName;
}

export async function askForConfirmation({ env: { terminal } }: Cli): Promise<boolean> {
  if (!terminal.inputIsTerminal)
    throw new UsageError("cannot ask for confirmation because standard input is not a terminal: use --yes");
  await terminal.write("Continue? (yes/no) ");
  for await (const line of readLines(terminal.input())) return line.trim() === "yes";
  return false;
}
