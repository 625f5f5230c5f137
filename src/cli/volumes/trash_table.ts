/**
 * Formats the contents of the trash, for `wherry undelete --list` and `wherry volume purge`. The trash keeps deleted
 * volumes and namespaces for a while, so that they can be restored.
 */

import { describeKeepReason } from "../../cluster/inventory/gate.ts";
import { listDeletionRecords } from "../../data/volumes/trash/deletion_records.ts";
import {
  type Deletion,
  type NodeTrashedFiles,
  oneEntryPerVolume,
  type TrashContents,
  undeleteCommand,
} from "../../data/volumes/trash/deletions.ts";
import { rfc3339 } from "../../env/clock.ts";
import { formatFileSize } from "../../lib/byte_size.ts";
import { humanDuration } from "../../lib/duration.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { rejectEmptyNamespace } from "../global_flags.ts";
import { alignTabs, kubectlDescribeTabStops } from "../output/tab_writer.ts";
import { connectVolumeCluster } from "./volume_cluster.ts";

/**
 * Parses the arguments that name a deleted item. Accepts "TYPE NAME" and "TYPE/NAME" for an app, a namespace or a
 * PVC, "path DIRECTORY" for an absolute host path, and "file VOLUME/FILE" for a part of a volume.
 */
export async function parseTrashTarget(cli: Cli, first: string, second: string | undefined) {
  if (first === "path") {
    if (!second?.startsWith("/")) throw new UsageError('give an absolute path, as in "path /srv/shop/pgdata"');
    rejectEmptyNamespace(cli.flags);
    return { kind: "path", namespace: (await cli.session()).namespace, name: second.replace(/\/+$/, "") } as const;
  }
  const file = first === "file" ? second : /^file\/(.*)/s.exec(first)?.[1];
  if (file) {
    rejectEmptyNamespace(cli.flags);
    return { kind: "file", namespace: (await cli.session()).namespace, name: file.replace(/^\/+|\/+$/g, "") } as const;
  }
  const [type = "", name, ...extraArgs] = [...first.split("/"), ...(second === undefined ? [] : [second])];
  const isNamespace = /^(ns|namespaces?)$/.test(type);
  if (!isNamespace && !/^(apps?|file|pvcs?|persistentvolumeclaims?)$/.test(type))
    throw new UsageError(`the trash has no objects of type "${type}": use app, namespace, pvc, path or file`);
  if (!name || extraArgs.length > 0) throw new UsageError(`give one name, as in "${type} NAME"`);
  if (isNamespace) return { kind: "namespace", namespace: name, name } as const;
  rejectEmptyNamespace(cli.flags);
  if (type.startsWith("app")) return { kind: "app", namespace: await namespaceOfApp(cli, name), name } as const;
  return { kind: "pvc", namespace: (await cli.session()).namespace, name } as const;
}

/** As in other commands, an app's name is enough if only one namespace has it. */
async function namespaceOfApp(cli: Cli, name: string): Promise<string> {
  if (cli.flags.namespace !== undefined) return cli.flags.namespace;
  const { summaries } = await listDeletionRecords((await connectVolumeCluster(cli)).client);
  const apps = summaries.filter((each) => each.kind === "app" && each.name === name);
  const namespaces = [...new Set(apps.map(({ namespace }) => namespace))];
  if (namespaces.length > 1)
    throw new UsageError(`the trash has an app ${name} of the namespaces ${namespaces.join(", ")}: choose one with -n`);
  return namespaces[0] ?? (await cli.session()).namespace;
}

export function trashTable(
  deletions: readonly Deletion[],
  nowMs: number,
  savedFiles: readonly NodeTrashedFiles[] = [],
): string {
  const until = (atMs: number) => (atMs > nowMs ? humanDuration(atMs - nowMs) : "soon");
  const rows = deletions.map((deletion) => {
    const { id, kind, namespace, name, reason, deletedAtMs, expiresAtMs, keptBecause, recordSummary, entries } =
      deletion;
    const count = oneEntryPerVolume(deletion).length;
    const sizes = entries.flatMap(({ bytes }) => bytes ?? []);
    return [
      id,
      namespace,
      kind === "path" ? name : `${kind}/${name}`,
      reason,
      `${count}/${recordSummary?.claims.length ?? count}`,
      sizes.length === 0 ? "-" : formatFileSize(sizes.reduce((sum, bytes) => sum + bytes)),
      [...new Set(entries.map(({ nodeName }) => nodeName))].join(",") || "-",
      humanDuration(nowMs - deletedAtMs),
      keptBecause === undefined ? until(expiresAtMs) : "never",
    ].join("\t");
  });
  for (const { id, namespace, app, service, bytes, nodeName, stoppedMs, expiresMs } of savedFiles) {
    const times = [humanDuration(nowMs - stoppedMs), until(expiresMs)];
    rows.push(
      [id, namespace, `files/${app}/${service}`, "stopped", "-", formatFileSize(bytes), nodeName, ...times].join("\t"),
    );
  }
  return alignTabs(
    ["ID\tNAMESPACE\tNAME\tREASON\tVOLUMES\tSIZE\tNODES\tAGE\tEXPIRES", ...rows].join("\n"),
    kubectlDescribeTabStops,
  );
}

/** Prints the trash table. If an entry never expires, also prints why it is kept and how to restore it. */
export async function printTrashTable(
  cli: Cli,
  deletions: readonly Deletion[],
  savedFiles: readonly NodeTrashedFiles[] = [],
): Promise<void> {
  await cli.print(trashTable(deletions, cli.env.clock.now(), savedFiles));
  if (savedFiles.length > 0)
    await cli.warn("Files that were written outside a volume come back with: wherry files APP");
  for (const deletion of deletions) {
    const { id, keptBecause, entries } = deletion;
    if (keptBecause === undefined) continue;
    const unclaimedEntry = entries.find(
      ({ volume, hostPath, file }) => (hostPath ?? file) === undefined && !volume.spec.claimRef?.name,
    );
    const recoveryHint = unclaimedEntry
      ? `copy it from ${unclaimedEntry.path} on node ${unclaimedEntry.nodeName}`
      : `${undeleteCommand(deletion)} --replace`;
    await cli.warn(
      `${id} is kept because ${describeKeepReason(keptBecause)}.\n  To get it back: ${recoveryHint}\n  To delete it: wherry volume purge --id ${id}`,
    );
  }
}

export function trashJson(
  { deletions, unreachableNodes }: TrashContents,
  savedFiles: readonly NodeTrashedFiles[] = [],
): string {
  const items = deletions.map(
    ({ id, kind, namespace, name, reason, deletedAtMs, expiresAtMs, keptBecause, recordSummary, entries }) => ({
      id,
      kind,
      namespace,
      name,
      reason,
      deletedAt: rfc3339(deletedAtMs),
      expiresAt: rfc3339(expiresAtMs),
      keptBecause,
      objects: recordSummary?.objectCount ?? 0,
      omitted: recordSummary?.omitted ?? [],
      volumes: entries.map(({ volume, nodeName, path, bytes }) => ({
        name: volume.metadata.name,
        nodeName,
        path,
        bytes,
      })),
    }),
  );
  const files = savedFiles.map(({ stoppedMs, expiresMs, ...fields }) => ({
    ...fields,
    stoppedAt: rfc3339(stoppedMs),
    expiresAt: rfc3339(expiresMs),
  }));
  return JSON.stringify(
    { items, ...(files.length > 0 && { savedFiles: files }), unreachableNodes: [...unreachableNodes.keys()] },
    undefined,
    2,
  );
}

export async function warnAboutUnreachableNodes(cli: Cli, { unreachableNodes }: TrashContents): Promise<void> {
  for (const [nodeName, error] of unreachableNodes)
    await cli.warn(`warning: cannot read the trash of node ${nodeName}: ${error}`);
}
