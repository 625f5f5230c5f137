/**
 * Derives findings from each node's storage report: a missing restic binary, problems with the node's pool (the btrfs
 * file system that stores replicated volumes), and old volume data that the node has kept.
 */
import { formatBytes, wholeMebibytes } from "../../../lib/byte_size.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import {
  backupStateOf,
  isBackedUpByWherry,
  listVolumeProtections,
  type ProtectionInput,
  type VolumeProtection,
} from "./volume_protection.ts";

/** A node's storage report, as produced by volumes/health/node_health.ts. */
export interface NodeStorage {
  readonly node: string;
  readonly resticProblem?: string | undefined;
  readonly poolSpace?: { readonly totalBytes: number; readonly freeBytes: number } | undefined;
  readonly poolProblem?: { readonly isFull: boolean; readonly message: string } | undefined;
  /** The unreadable files that a btrfs scrub found. For a file in a standby copy of a volume, `part` is "copy". */
  readonly poolDamage?:
    | { readonly volumes: readonly { readonly volume: string; readonly part: string; readonly file: string }[] }
    | undefined;
  /** The volumes that have almost reached their size limit. */
  readonly nearlyFull?:
    | readonly { readonly name: string; readonly sizeBytes: number; readonly usedBytes: number }[]
    | undefined;
  /**
   * Snapshots of old volume data. The node takes such a snapshot when a failover, rollback or restore replaces a
   * volume's data.
   */
  readonly kept: readonly {
    readonly volume: string;
    readonly snapshot: string;
    readonly isUnchanged?: boolean | undefined;
    readonly wasInSync?: boolean | undefined;
  }[];
}

const minFreeFraction = 0.1;

export function nodeStorageFindings(
  input: ProtectionInput & { readonly nodeStorage?: readonly NodeStorage[] },
): Finding[] {
  const volumes = listVolumeProtections(input);
  const hasScheduledVolumeBackups = backupStateOf(input.backups)?.volumes === "on";
  const reports = input.nodeStorage ?? [];
  const findings = reports.flatMap((report) => [
    ...resticFindings(report, volumes, hasScheduledVolumeBackups),
    ...poolFindings(report),
    ...damageFindings(report, volumes),
    ...fullVolumeFindings(report, volumes),
  ]);
  return [...findings, ...replacedDataFindings(reports, volumes)];
}

function resticFindings(
  report: NodeStorage,
  volumes: readonly VolumeProtection[],
  hasScheduledVolumeBackups: boolean,
): Finding[] {
  const { node, resticProblem } = report;
  if (resticProblem === undefined || !volumes.some((row) => row.node === node && isBackedUpByWherry(row))) return [];
  return [
    {
      id: "ResticMissing",
      about: node,
      severity: hasScheduledVolumeBackups ? "high" : "low",
      finding: `the server ${node} has volumes, but cannot run restic: ${resticProblem}`,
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
        finding: `the volume pool of the server ${node} is unavailable: ${poolProblem.message}`,
        risk: "its replicated volumes cannot be used, and it cannot receive standby copies",
        command: `mount -a; journalctl -u wherry -n 30   # on ${node}`,
      },
    ];
  const isLow = poolSpace !== undefined && poolSpace.freeBytes < minFreeFraction * poolSpace.totalBytes;
  const cause = isLow
    ? `${formatBytes(poolSpace.freeBytes)} of ${formatBytes(poolSpace.totalBytes)} is free`
    : poolProblem?.message;
  if (cause === undefined) return [];
  return [
    {
      id: "PoolNearlyFull",
      ...common,
      finding: `the volume pool of the server ${node} is nearly full: ${cause}`,
      risk: "in a full pool, writes to every replicated volume fail, and copying stops",
      command: `${wherryCommand(["volume", "copies", "--node", node])}   # delete kept data or snapshots, or free space on the disk`,
    },
  ];
}

function damageFindings({ node, poolDamage }: NodeStorage, volumes: readonly VolumeProtection[]): Finding[] {
  if (poolDamage === undefined) return [];
  const common = { id: "PoolDamaged", severity: "high", autoFixable: false } as const;
  const checkDisk = `journalctl -k --grep BTRFS   # on ${node}; check its disk`;
  if (poolDamage.volumes.length === 0)
    return [
      {
        ...common,
        about: node,
        finding: `a scrub found unreadable blocks in the volume pool of the server ${node}, outside its volumes and copies`,
        risk: "a snapshot or the trash may be damaged, and the disk may be failing",
        command: checkDisk,
      },
    ];
  return poolDamage.volumes.map(({ volume, part, file }): Finding => {
    const row = volumes.find((each) => each.volume.metadata.name === volume);
    const name = row === undefined ? `the volume ${volume}` : `the volume ${row.about}`;
    const isCopy = part === "copy";
    return {
      ...common,
      about: `${row?.about ?? volume} on ${node}`,
      finding: `${isCopy ? `the copy of ${name}` : name} on the server ${node} is damaged: ${JSON.stringify(file)} cannot be read`,
      risk: isCopy
        ? "the volume is not protected until it has been copied again, and the disk may be failing"
        : "reading that file fails, and so do backups; the standby or an earlier backup may have it intact",
      command: checkDisk,
    };
  });
}

function fullVolumeFindings({ nearlyFull = [] }: NodeStorage, volumes: readonly VolumeProtection[]): Finding[] {
  return volumes.flatMap(({ volume, about, claim, namespace }): Finding[] => {
    const usage = nearlyFull.find(({ name }) => name === volume.metadata.name);
    if (usage === undefined) return [];
    const patch = { spec: { resources: { requests: { storage: `${wholeMebibytes(2 * usage.sizeBytes)}Mi` } } } };
    return [
      {
        id: "VolumeNearlyFull",
        about,
        severity: "medium",
        finding: `the volume ${about} uses ${formatBytes(usage.usedBytes)} of ${formatBytes(usage.sizeBytes)}`,
        risk: 'in a full volume, even overwriting a file fails with "Disk quota exceeded"',
        command: wherryCommand(["patch", "pvc", claim, "-p", JSON.stringify(patch)], namespace),
        autoFixable: false,
      },
    ];
  });
}

/** One finding for each group of volumes, because one command deletes all of its kept data. */
function replacedDataFindings(reports: readonly NodeStorage[], volumes: readonly VolumeProtection[]): Finding[] {
  const rows = volumes.flatMap((row) =>
    reports.flatMap(({ node, kept }) =>
      kept
        .filter(({ volume, wasInSync }) => volume === row.volume.metadata.name && !wasInSync)
        .map(({ snapshot }) => ({ ...row, node, snapshot })),
    ),
  );
  return [...Map.groupBy(rows, ({ record, volume }) => record?.group?.[0] ?? volume.metadata.name).values()].flatMap(
    (group): Finding[] => {
      const [first] = group;
      if (first === undefined) return [];
      const list = (field: "node" | "about" | "snapshot") => [...new Set(group.map((row) => row[field]))].join(", ");
      return [
        {
          id: "VolumeDataKept",
          about: `${first.about} on ${list("node")}`,
          severity: "low",
          finding: `replaced data of the volume ${list("about")} is kept on ${list("node")}: ${list("snapshot")}`,
          risk: "it may have writes that the volume lacks, and it uses space until you delete it",
          command: `${wherryCommand(["volume", "copies", first.claim], first.namespace)}   # shows its path; to delete all of it, add --delete-kept`,
          autoFixable: false,
        },
      ];
    },
  );
}
