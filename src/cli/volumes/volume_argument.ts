import type { Client } from "../../client/client.ts";
import { isBoundTo } from "../../cluster/inventory/volume_items.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { rejectEmptyNamespace } from "../global_flags.ts";

/** Resolves an argument of the form CLAIM, pvc/CLAIM or pv/VOLUME. */
export async function resolveVolumeArgument(
  cli: Cli,
  client: Client,
  argument: string,
): Promise<Observed<PersistentVolume>> {
  const [, type, name] = /^(?:(pvc?)\/)?([^/]+)$/.exec(argument) ?? [];
  if (name === undefined) throw new UsageError(`"${argument}" is not a volume: specify CLAIM, pvc/CLAIM or pv/VOLUME`);
  if (type === "pv") return client.get(persistentVolumeKind, { name });
  rejectEmptyNamespace(cli.flags);
  const { namespace } = await cli.session();
  const claim = await client.get(persistentVolumeClaimKind, { namespace, name });
  const { spec } = claim;
  const volume = spec.volumeName ? await client.get(persistentVolumeKind, { name: spec.volumeName }) : undefined;
  if (volume !== undefined && isBoundTo(claim, volume)) return volume;
  throw new UsageError(`the PVC ${namespace}/${name} is not bound to a volume; see "wherry describe pvc ${name}"`);
}
