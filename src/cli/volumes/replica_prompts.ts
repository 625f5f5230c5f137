/** Shared by `wherry volume promote` and `wherry volume copies`. */
import type { Client } from "../../client/client.ts";
import { readLines } from "../../client/rest/watch.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";

/** Accepts a claim in the current namespace, or a PersistentVolume, which need not exist any more. */
export async function volumeNameOf(cli: Cli, client: Client, argument: string): Promise<string> {
  const name = argument.replace(/^pvc?\//, "");
  if (argument.startsWith("pv/")) return name;
  const { namespace } = await cli.session();
  const claim = await client.get(persistentVolumeClaimKind, { namespace, name }).catch((error) => {
    if (!isNotFound(error) || !name.startsWith("pvc-")) throw error;
  });
  if (claim === undefined) return name;
  if (!claim.spec.volumeName) throw new Error(`claim "${namespace}/${name}" has no volume yet`);
  return claim.spec.volumeName;
}

export async function isConfirmed({ env: { terminal } }: Cli): Promise<boolean> {
  if (!terminal.inputIsTerminal)
    throw new UsageError("cannot ask for confirmation because standard input is not a terminal: use --yes");
  await terminal.write("Continue? (yes/no) ");
  for await (const line of readLines(terminal.input())) return line.trim() === "yes";
  return false;
}
