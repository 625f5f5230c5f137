/** Builds the warnings that `wherry member remove` prints about data on the node that is being removed. */
import type { Item } from "../../cluster/inventory/item.ts";
import { volumeCommand, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { isUnprotected, replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { humanDuration } from "../../lib/duration.ts";
import { appTitle, shortList } from "../../wherry_api/cluster/survival.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { printable } from "../output/table.ts";

/** A complete copy of a volume on a node that remains in the cluster. */
export interface RemainingCopy {
  readonly node: string;
  readonly volume: string;
  readonly ageMs: number;
  /** True if the workload has several volumes, and this node copied them at different times. */
  readonly mayBeInconsistent?: boolean;
}

const section = (heading: string, lines: readonly string[], ...advice: string[]): string[] =>
  lines.length === 0 ? [] : [heading, ...lines.map((line) => printable(`  ${line}`)), ...advice];

/** A user's snapshot or kept data on the node that is removed. */
export interface LocalSnapshot {
  readonly volume: string;
  readonly name: string;
  readonly path: string;
}

export function removalWarnings(
  items: readonly Item[],
  node: string,
  copies: readonly RemainingCopy[],
  snapshots: readonly LocalSnapshot[] = [],
): string[] {
  const localItems = items.filter(
    (item) => item.node === node && item.path !== undefined && item.coverage.action !== "system",
  );
  return [
    ...section(
      `Warning: the cluster loses these local volumes, because their data is only on ${node} (claim, size, path):`,
      localItems.map(localVolumeWarning),
      "Pods that use them cannot run on other nodes. Copy the data that you need before you run wherry uninstall there.",
    ),
    ...section("Warning: these replicated volumes are affected:", replicatedVolumeWarnings(items, node, copies)),
    ...section(
      `Warning: the cluster loses these snapshots and kept data, because they are only on ${node} (claim, name, path):`,
      snapshots.map(({ volume, name, path }) => {
        const claim = items.find((item) => item.volume?.metadata.name === volume)?.claim?.metadata;
        return `${claim === undefined ? volume : `${claim.namespace}/${claim.name}`}  ${name}  ${path}`;
      }),
      "Copy the files that you need before you run wherry uninstall there.",
    ),
  ];
}

function localVolumeWarning({ kind, namespace, claim, volume, path }: Item): string {
  if (volume === undefined) return `${namespace} (${kind.replace("-", " ")})  unknown size  ${path}`;
  const claimName = claim === undefined ? `${volume.metadata.name} (no claim)` : `${namespace}/${claim.metadata.name}`;
  return `${claimName}  ${volume.spec.capacity?.storage ?? "unknown size"}  ${path}`;
}

/** Returns one line for each app and remedy. A volume that belongs to no app has its own line. */
function replicatedVolumeWarnings(items: readonly Item[], node: string, copies: readonly RemainingCopy[]): string[] {
  const affected = items.flatMap((item) => effectOn(item, node, copies) ?? []);
  return [...Map.groupBy(affected, ({ owner, text }) => `${owner} ${text(0)}`).values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const claims = shortList(group.flatMap(({ claim }) => claim ?? []));
    const subject = claims === "" ? first.owner : `the data of ${first.owner} (${claims})`;
    return `${subject} ${first.text(Math.max(...group.map(({ ageMs }) => ageMs)))}`;
  });
}

/** `text` gets the age of the oldest copy. `claim` is set only if `owner` is an app. */
function effectOn({ volume, claim, namespace = "", workloads }: Item, node: string, copies: readonly RemainingCopy[]) {
  const record = volume && replicaRecordOf(volume);
  if (volume === undefined || record === undefined || ![record.holder, record.standby].includes(node)) return undefined;
  const { name } = volume.metadata;
  const project = workloads[0]?.composeService?.project ?? claim?.metadata.labels?.[composeProjectLabel];
  const app = project === undefined ? undefined : { namespace, name: project };
  const owner = app ? appTitle(app) : claim ? `${namespace}/${claim.metadata.name}` : name;
  const [best] = copies
    .filter((copy) => copy.volume === name)
    .sort((a, b) => Number(a.mayBeInconsistent ?? false) - Number(b.mayBeInconsistent ?? false) || a.ageMs - b.ageMs);
  const text = (ageMs: number) => {
    if (record.standby === node)
      return `loses its standby. It stays on ${record.holder}, and has no copy until another server has one.`;
    if (best === undefined)
      return "has no complete copy on a reachable node, so the cluster loses it. Copy the data before you run wherry uninstall there.";
    const flags = best.mayBeInconsistent ? ["--allow-mixed"] : [];
    const command =
      app && best.node === record.standby
        ? volumeCommand("promote", app, app, ...flags)
        : wherryCommand([
            "volume",
            "promote",
            name,
            ...(best.node === record.standby ? [] : ["--to", best.node]),
            ...flags,
          ]);
    const mixedNote = best.mayBeInconsistent ? ", and not from one instant with the workload's other volumes" : "";
    // A volume with automatic failover accepts writes only while its node renews a lease, which a removed node cannot.
    const nextStep =
      record.armed && !isUnprotected(volume)
        ? "Unlike the others, its pods there freeze, and it fails over only if three votes remain. Otherwise, run"
        : `To use it, make sure that ${node} is off or uninstalled, and run`;
    return `was on ${node}. Its copy on ${best.node} is ${humanDuration(ageMs)} old${mixedNote}. ${nextStep}: ${command}`;
  };
  return { owner, claim: app && claim?.metadata.name, ageMs: best?.ageMs ?? 0, text };
}
