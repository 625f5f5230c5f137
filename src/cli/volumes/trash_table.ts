/** Shows the contents of the trash, for `wherry undelete --list` and `wherry volume purge`. */
import { rfc3339 } from "../../env/clock.ts";
import { formatFileSize } from "../../lib/byte_size.ts";
import { humanDuration } from "../../lib/duration.ts";
import type { Deletion, TrashContents } from "../../volumes/trash/deletions.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { alignTabs, describeStops } from "../output/tab_writer.ts";

/** Accepts "TYPE NAME" and "TYPE/NAME", with kubectl's names for the two types. */
export async function parseSubject(cli: Cli, first: string, second: string | undefined) {
  const [type = "", name, ...rest] = [...first.split("/"), ...(second === undefined ? [] : [second])];
  const isNamespace = /^(ns|namespaces?)$/.test(type);
  if (!isNamespace && !/^(pvcs?|persistentvolumeclaims?)$/.test(type))
    throw new UsageError(`the trash has no objects of type "${type}": use namespace or pvc`);
  if (!name || rest.length > 0) throw new UsageError(`give one name, as in "${type} NAME"`);
  if (isNamespace) return { kind: "namespace", namespace: name, name } as const;
  return { kind: "pvc", namespace: (await cli.session()).namespace, name } as const;
}

export function trashTable(deletions: readonly Deletion[], nowMs: number): string {
  const rows = deletions.map(({ id, kind, namespace, name, reason, deletedAtMs, expiresAtMs, kept, entries }) => {
    const sizes = entries.flatMap(({ bytes }) => bytes ?? []);
    return [
      id,
      namespace,
      `${kind}/${name}`,
      reason,
      `${entries.length}/${kept?.claims.length ?? entries.length}`,
      sizes.length === 0 ? "-" : formatFileSize(sizes.reduce((sum, bytes) => sum + bytes)),
      [...new Set(entries.map(({ nodeName }) => nodeName))].join(",") || "-",
      humanDuration(nowMs - deletedAtMs),
      expiresAtMs > nowMs ? humanDuration(expiresAtMs - nowMs) : "soon",
    ].join("\t");
  });
  return alignTabs(
    ["ID\tNAMESPACE\tNAME\tREASON\tVOLUMES\tSIZE\tNODES\tAGE\tEXPIRES", ...rows].join("\n"),
    describeStops,
  );
}

export function trashJson({ deletions, unreachable }: TrashContents): string {
  const items = deletions.map(({ id, kind, namespace, name, reason, deletedAtMs, expiresAtMs, kept, entries }) => ({
    ...{ id, kind, namespace, name, reason },
    deletedAt: rfc3339(deletedAtMs),
    expiresAt: rfc3339(expiresAtMs),
    objects: kept?.objectCount ?? 0,
    omitted: kept?.omitted ?? [],
    volumes: entries.map(({ volume, nodeName, path, bytes }) => ({
      name: volume.metadata.name,
      nodeName,
      path,
      bytes,
    })),
  }));
  return JSON.stringify({ items, unreachableNodes: [...unreachable.keys()] }, undefined, 2);
}

export async function warnOfUnreachable(cli: Cli, { unreachable }: TrashContents): Promise<void> {
  for (const [nodeName, error] of unreachable)
    await cli.warn(`warning: cannot read the trash of node ${nodeName}: ${error}`);
}
