/** Findings that only a node can report: a missing restic, a full or missing pool, and data that it has set aside. */
import { formatBytes } from "../lib/byte_size.ts";
import { command } from "./command_text.ts";
import type { Finding } from "./finding.ts";
import {
  isBackedUpByWherry,
  type ProtectionInput,
  scheduleOf,
  type VolumeProtection,
  volumeProtection,
} from "./volume_protection.ts";

/** A node's response to the operation in volumes/health/node_health.ts. */
export interface NodeStorage {
  readonly node: string;
  readonly resticProblem?: string | undefined;
  readonly poolSpace?: { readonly totalBytes: number; readonly freeBytes: number } | undefined;
  readonly poolProblem?: { readonly isFull: boolean; readonly message: string } | undefined;
  readonly kept: readonly { readonly volume: string; readonly snapshot: string }[];
}

const leastFreeShare = 0.1;

export function nodeStorageFindings(
  input: ProtectionInput & { readonly nodeStorage?: readonly NodeStorage[] },
): Finding[] {
  const rows = volumeProtection(input);
  const isScheduled = scheduleOf(input.backups)?.volumes === "on";
  return (input.nodeStorage ?? []).flatMap((report) => [
    ...resticFindings(report, rows, isScheduled),
    ...poolFindings(report),
    ...keptFindings(report, rows),
  ]);
}

function resticFindings(report: NodeStorage, rows: readonly VolumeProtection[], isScheduled: boolean): Finding[] {
  const { node, resticProblem } = report;
  if (resticProblem === undefined || !rows.some((row) => row.node === node && isBackedUpByWherry(row))) return [];
  return [
    {
      id: "ResticMissing",
      about: node,
      severity: isScheduled ? "high" : "low",
      finding: `the node ${node} has volumes, but cannot run restic: ${resticProblem}`,
      risk: "backups do not contain the data of its volumes",
      command: `apt-get install restic   # on ${node}, or use its distribution's package manager`,
      autoFixable: false,
    },
  ];
}

function poolFindings({ node, poolSpace, poolProblem }: NodeStorage): Finding[] {
  const common = { about: node, severity: "high", autoFixable: false } as const;
  if (poolProblem?.isFull === false)
    return [
      {
        id: "PoolUnavailable",
        ...common,
        finding: `the volume pool of the node ${node} is unavailable: ${poolProblem.message}`,
        risk: "its replicated volumes cannot be used, and it cannot receive standby copies",
        command: `mount -a; journalctl -u wherry -n 30   # on ${node}`,
      },
    ];
  const isLow = poolSpace !== undefined && poolSpace.freeBytes < leastFreeShare * poolSpace.totalBytes;
  const cause = isLow
    ? `${formatBytes(poolSpace.freeBytes)} of ${formatBytes(poolSpace.totalBytes)} is free`
    : poolProblem?.message;
  if (cause === undefined) return [];
  return [
    {
      id: "PoolNearlyFull",
      ...common,
      finding: `the volume pool of the node ${node} is nearly full: ${cause}`,
      risk: "in a full pool, writes to every replicated volume fail, and copying stops",
      command: `${command(["volume", "copies", "--node", node])}   # delete kept data or snapshots, or free space on the disk`,
    },
  ];
}

function keptFindings({ node, kept }: NodeStorage, rows: readonly VolumeProtection[]): Finding[] {
  return rows.flatMap(({ volume, about, claim, namespace }): Finding[] => {
    const names = kept.filter((each) => each.volume === volume.metadata.name).map(({ snapshot }) => snapshot);
    const [oldest] = names;
    if (oldest === undefined) return [];
    return [
      {
        id: "VolumeDataKept",
        about: `${about} on ${node}`,
        severity: "low",
        finding: `the node ${node} keeps replaced data of the PVC ${about}: ${names.join(", ")}`,
        risk: "it may have writes that the volume lacks, and it uses space until you delete it",
        command: `${command(["volume", "copies", claim], namespace)}   # shows its path; to delete it, add --delete ${oldest}`,
        autoFixable: false,
      },
    ];
  });
}
