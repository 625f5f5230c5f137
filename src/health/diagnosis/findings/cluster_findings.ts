import type { BackupObjects } from "../../../cluster/inventory/backup_status.ts";
import type { Lease } from "../../../kinds/coordination/lease.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import { podSummary } from "../../../kinds/core/pod/summary.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { networkFixAnnotation } from "../../../wherry_api/node/pod_network.ts";
import { type BuiltInSummary, scheduleCommand } from "../../../wherry_api/storage/built_in_backups.ts";
import { quoted, wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import { outsideForks } from "../outside_forks.ts";
import { isPodFailing, isReady, isSucceededOrDeleting, isWaitingToStart } from "../pod_view.ts";
import { jointRestartCommand, type RefusalState, refusalOf } from "../refused_nodes.ts";
import { heldVolumeFindings } from "../storage/held_volumes.ts";
import { type KeptData, keptDataFindings } from "../storage/kept_data_findings.ts";
import type { NodeStorage } from "../storage/node_storage_findings.ts";
import { protectionFindings } from "../storage/protection_findings.ts";
import { volumeFindings } from "../storage/volume_problems.ts";
import type { BackupScheduleStatus } from "../storage/volume_protection.ts";
import { stuckPodFindings } from "../stuck_pods.ts";
import { type CertificateView, certificateFindings } from "./certificate_findings.ts";
import type { Check } from "./finding_places.ts";
import { imageCopyFindings } from "./image_copy_findings.ts";
import { publicPairFindings } from "./public_pair_findings.ts";

/** The input of the cluster checks. Data that could not be read is undefined or empty. */
export interface ClusterSnapshot extends RefusalState {
  readonly nowMs: number;
  /** The state of the control plane's Raft cluster. */
  readonly servers:
    | {
        readonly members: readonly {
          readonly name: string;
          readonly role: string;
          readonly connected: boolean;
          /** The path of the member's store directory. Set only if its disk is full. */
          readonly fullDisk?: string | undefined;
        }[];
        readonly hasQuorum: boolean;
      }
    | undefined;
  readonly nodes: readonly Observed<Node>[];
  /** The nodes' Leases. Each renewal time comes from its node's clock. */
  readonly leases: readonly Observed<Lease>[];
  readonly pods: readonly Observed<Pod>[];
  /** Only these pods are checked for failures (default: all of `pods`). */
  readonly podsToCheck?: readonly Observed<Pod>[] | undefined;
  readonly claims: readonly Observed<PersistentVolumeClaim>[];
  readonly volumes?: readonly Observed<PersistentVolume>[];
  /** Only the events that match `mountFailureSelector` are needed. */
  readonly events?: readonly Observed<Event>[];
  readonly services: readonly Observed<Service>[];
  readonly backups: BackupScheduleStatus;
  readonly builtInBackups?: BuiltInSummary | undefined;
  readonly backupObjects?: BackupObjects | undefined;
  /** The storage reports from the nodes that have volumes. Nodes that did not respond are omitted. */
  readonly nodeStorage?: readonly NodeStorage[];
  /** Data of deleted volumes that is in Wherry's trash and never expires. */
  readonly keptData?: readonly KeptData[];
  readonly certificates: readonly CertificateView[];
}

export type { CertificateView };

/** The field selector for listing `ClusterSnapshot.events`. */
export const mountFailureSelector = "reason=FailedMount";

/** Stands in for a cluster that cannot be read. It has no findings. */
export const emptySnapshot: ClusterSnapshot = {
  nowMs: 0,
  servers: undefined,
  nodes: [],
  leases: [],
  pods: [],
  claims: [],
  services: [],
  backups: undefined,
  certificates: [],
};

/** Runs the checks that need only a snapshot. The keys are rows of `finding_places.ts`. */
export function clusterChecks(all: ClusterSnapshot) {
  const namespaces = all.backupObjects?.namespaces;
  const snapshot = { ...all, pods: outsideForks(all.pods, namespaces), claims: outsideForks(all.claims, namespaces) };
  return {
    members: [...memberFindings(snapshot), ...memberDiskFullFindings(snapshot)],
    nodes: snapshot.nodes.flatMap((node) => nodeFindings(node, snapshot)),
    imageCopies: imageCopyFindings(snapshot.nodes),
    publicPairs: publicPairFindings(snapshot.nodes),
    volumes: [...outsideForks(volumeFindings(snapshot), namespaces), ...heldVolumeFindings(snapshot)],
    trash: keptDataFindings(snapshot.keptData ?? []),
    stuckPods: stuckPodFindings(snapshot),
    clocks: clockFindings(snapshot),
    backups: backupFindings(snapshot),
    protection: protectionFindings(snapshot),
    certificates: snapshot.certificates.flatMap((one) => certificateFindings(one, snapshot.nowMs)),
    pods: podFindings(snapshot),
    claims: claimFindings(snapshot),
  } satisfies Partial<Record<Check, readonly Finding[]>>;
}

/** The host ports that pods and Services request. */
export function requestedHostPorts({ pods, services }: ClusterSnapshot): number[] {
  const podPorts = pods
    .filter(({ spec }) => spec.hostNetwork !== true)
    .flatMap(({ spec }) =>
      spec.containers.flatMap(({ ports = [] }) => ports.flatMap(({ hostPort }) => hostPort ?? [])),
    );
  const servicePorts = services.flatMap(({ spec: { type, ports = [] } }) =>
    ports.flatMap(({ nodePort, port }) => [
      ...(nodePort ? [nodePort] : []),
      ...(type === "LoadBalancer" ? [port] : []),
    ]),
  );
  return [...podPorts, ...servicePorts];
}

function memberFindings(snapshot: ClusterSnapshot): Finding[] {
  const { servers } = snapshot;
  if (servers === undefined) return [];
  const voting = servers.members.filter(({ role }) => role !== "learner");
  const unreachableNames = voting.filter(({ connected }) => !connected).map(({ name }) => name);
  const lostNames = unreachableNames.filter((name) => refusalOf(name, snapshot) === undefined);
  const refusals = unreachableNames
    .filter((name) => !lostNames.includes(name))
    .map((name) => `${name} is ${refusalOf(name, snapshot)}`);
  const lostText = `${lostNames.join(" and ")} ${lostNames.length === 1 ? "is" : "are"} unreachable`;
  const lostCommand = `wherry member list   # start ${lostNames[0]}; if it is permanently lost: wherry member remove ${lostNames[0]}`;
  if (unreachableNames.length > 0)
    return [
      {
        id: "MemberLost",
        severity: "high",
        finding: (lostNames.length > 0 ? [...refusals, lostText] : refusals).join("; "),
        risk: servers.hasQuorum
          ? "if another server fails, the cluster may lose quorum"
          : "quorum is lost: writes are rejected until another server is back; containers keep running, but freeze if their volumes have automatic failover",
        command: refusals.length > 0 ? jointRestartCommand : lostCommand,
        autoFixable: false,
      },
    ];
  if (voting.length % 2 === 1) return [];
  return [
    {
      id: "EvenMembers",
      severity: "medium",
      finding: `the cluster has an even number of voting members (${voting.length})`,
      risk: `if ${voting.length === 2 ? "either member fails" : "half of the members fail"}, the cluster loses quorum and rejects writes`,
      command: "wherry token create --role witness   # prints the command for another host; or use --role server",
      autoFixable: false,
    },
  ];
}

/**
 * Reports Raft members whose disk is full. Such a member is connected, but does not count towards the quorum for
 * writes.
 */
function memberDiskFullFindings({ servers }: ClusterSnapshot): Finding[] {
  const members = servers?.members ?? [];
  const voting = members.filter(({ role }) => role !== "learner");
  const writableCount = voting.filter(({ connected, fullDisk }) => connected && fullDisk === undefined).length;
  const toleratedFailures = writableCount - (Math.floor(voting.length / 2) + 1);
  const effect =
    toleratedFailures < 0
      ? "all writes are rejected"
      : toleratedFailures === 0
        ? "one more failure would stop all writes"
        : `${toleratedFailures} more may fail`;
  return members.flatMap(({ name, fullDisk }): Finding[] =>
    fullDisk === undefined
      ? []
      : [
          {
            id: "MemberDiskFull",
            about: name,
            severity: "high",
            finding: `the server ${name} cannot write: the disk of ${fullDisk} is full`,
            risk: `${writableCount} of ${voting.length} voting servers can write, so ${effect}`,
            command: `df -h ${quoted(fullDisk)}   # on ${name}: free some space; writes resume automatically`,
            autoFixable: false,
          },
        ],
  );
}

/** When the node last renewed its Lease, by its own clock. */
export const lastContactMs = (leases: ClusterSnapshot["leases"], node: string | undefined) =>
  timeMs(leases.find(({ metadata }) => metadata.name === node)?.spec.renewTime);

function nodeFindings(
  { metadata: { name, annotations }, status, spec }: Observed<Node>,
  state: RefusalState,
): Finding[] {
  const condition = (type: string) => status.conditions?.find((one) => one.type === type);
  const ready = condition("Ready");
  const findings: Finding[] = [];
  const add = (id: Finding["id"], finding: string, risk: string, commandLine: string) =>
    findings.push({ id, about: name, severity: "high", finding, risk, command: commandLine, autoFixable: false });
  const cause = ready?.status === "Unknown" ? "it does not respond" : ready?.message;
  const notReadyText = cause ? `not ready: ${cause}` : "not ready";
  const refusal = refusalOf(name, state);
  if (ready?.status !== "True")
    add(
      "NodeNotReady",
      `the server ${name} is ${refusal ?? notReadyText}`,
      "its containers are unavailable, or will be re-created on other servers",
      refusal === undefined ? wherryCommand(["why", `node/${name}`]) : jointRestartCommand,
    );
  const network = condition("NetworkProblem");
  if (network?.status === "True")
    add(
      "PodsCutOff",
      `a network problem on ${name} blocks container traffic: ${network.message}`,
      "containers cannot reach each other, Services or external hosts",
      annotations?.[networkFixAnnotation] ?? "nft list ruleset",
    );
  if (condition("DiskPressure")?.status === "True")
    add(
      "DiskPressure",
      `the disk of the server ${name} is nearly full (DiskPressure)`,
      "its trash is emptied, and containers with large temporary files are evicted",
      wherryCommand(["why", `node/${name}`]),
    );
  if (condition("MemoryPressure")?.status === "True")
    add(
      "MemoryPressure",
      `the server ${name} is low on memory`,
      "if memory runs out, the containers that use the most are killed",
      wherryCommand(["top", "pods", "-A", "--sort-by=memory"]),
    );
  if (spec.unschedulable === true)
    findings.push({
      id: "NodeCordoned",
      about: name,
      severity: "low",
      finding: `the server ${name} is cordoned: no new containers are scheduled on it`,
      risk: "new containers stay pending or overload the other servers",
      command: wherryCommand(["uncordon", name]),
      autoFixable: true,
    });
  return findings;
}

/**
 * How far a Lease's renewal time may be ahead of or behind the local clock before it counts as clock skew.
 * `maxBehindMs` is much larger because Leases are renewed only periodically, so the renewal time lags even if both
 * clocks are correct.
 */
const maxAheadMs = 5000;
const maxBehindMs = 60_000;

function clockFindings({ leases, nodes, nowMs }: ClusterSnapshot): Finding[] {
  return leases.flatMap(({ metadata: { name }, spec }): Finding[] => {
    const renewedAtMs = timeMs(spec.renewTime);
    const node = nodes.find((one) => one.metadata.name === name);
    if (renewedAtMs === undefined || !isNodeReady(node)) return [];
    const skewMs = renewedAtMs - nowMs;
    if (skewMs < maxAheadMs && skewMs > -maxBehindMs) return [];
    return [
      {
        id: "ClockOff",
        about: name,
        severity: "high",
        finding: `the clock of ${name} is ${Math.round(Math.abs(skewMs) / 1000)} s ${skewMs > 0 ? "ahead of" : "behind"} this host's`,
        risk: "certificates and logins are rejected, and CronJobs run at the wrong time",
        command: "timedatectl set-ntp true   # on both hosts",
        autoFixable: false,
      },
    ];
  });
}

function noBackupText(builtIn: BuiltInSummary | undefined): Pick<Finding, "finding" | "risk"> {
  const risk = "a disk failure or a wrong command can destroy everything in the cluster";
  const finding = "the cluster is not backed up";
  if (builtIn?.obstacle !== undefined)
    return { finding: `${finding}, and the built-in backups do not run, because ${builtIn.obstacle}`, risk };
  if (builtIn?.problem !== undefined)
    return { finding: `${finding}, and the last built-in backup failed: ${builtIn.problem}`, risk };
  if (!builtIn?.last && !builtIn?.running) return { finding, risk };
  return {
    finding: `no backup is off this server: it has only the built-in backups in ${builtIn.to}${builtIn.last ? "" : ", and the first is running"}`,
    risk: "a disk failure destroys the data together with its backups",
  };
}

function backupFindings({ backups, builtInBackups, servers }: ClusterSnapshot): Finding[] {
  if (backups === undefined) return [];
  if (backups === "none")
    return [
      {
        id: "NoBackup",
        // A second server that has ended the built-in backups leaves the apps' data with less protection than before.
        severity: (servers?.members.length ?? 1) > 1 && builtInBackups === undefined ? "medium" : "high",
        ...noBackupText(builtInBackups),
        command: scheduleCommand,
        autoFixable: false,
      },
    ];
  // With several servers, the directory is a share, which is off the disks of the others.
  if (backups.problem === undefined && backups.state?.onDataDisk && (servers?.members.length ?? 1) === 1)
    return [
      {
        id: "NoBackup",
        severity: "high",
        finding: `no backup is off this server: ${backups.state.to} is on the same file system as the data`,
        risk: "a disk failure destroys the data together with its backups",
        command: "wherry backup schedule --to s3://BUCKET   # or a directory on another disk, or a share",
        autoFixable: false,
      },
    ];
  if (backups.problem === undefined) return [];
  if (backups.state?.paused)
    return [
      {
        id: "BackupsPaused",
        severity: "high",
        finding: `backups to ${backups.state.to} are paused, because this cluster was restored from a backup`,
        risk: "nothing is backed up until you confirm that this cluster replaces the original. If you practise, turn the schedule off",
        command: "wherry backup adopt",
        autoFixable: false,
      },
    ];
  return [
    {
      id: "BackupFailed",
      severity: "high",
      finding: `the backup ${backups.problem}`,
      risk: "changes since the last successful backup cannot be restored",
      command: "wherry backup schedule",
      autoFixable: false,
    },
  ];
}

/** The maximum number of failing pods that are reported individually. */
const maxPodFindings = 5;

function podFindings({ pods, podsToCheck = pods, nowMs }: ClusterSnapshot): Finding[] {
  const failing = podsToCheck.filter(
    (pod) =>
      !isSucceededOrDeleting(pod) &&
      isPodFailing(pod, nowMs) &&
      !isRecentlyCreated(pod.metadata, nowMs) &&
      !isWaitingToStart(pod, nowMs),
  );
  const findings = failing.slice(0, maxPodFindings).map((pod): Finding => {
    const { status, restarts } = podSummary(pod);
    const { namespace, name } = pod.metadata;
    const detail = status !== "Running" ? status : isReady(pod) ? "restarted recently" : "not ready";
    return {
      id: "PodFails",
      about: `${namespace}/${name}`,
      severity: "medium",
      finding: `the pod ${namespace}/${name} is failing: ${detail}${restarts > 0 ? `, ${restarts} restarts` : ""}`,
      risk: "the app is down or degraded",
      command: wherryCommand(["why", `pod/${name}`], namespace),
      autoFixable: false,
    };
  });
  if (failing.length > maxPodFindings)
    findings.push({
      id: "PodsFail",
      severity: "medium",
      finding: `${failing.length - maxPodFindings} more ${failing.length - maxPodFindings === 1 ? "pod is" : "pods are"} failing`,
      risk: "their apps are down or degraded",
      command: wherryCommand(["status", "--watch"]),
      autoFixable: false,
    });
  return findings;
}

/** Whether the object is less than two minutes old, and so may still be starting. */
const isRecentlyCreated = ({ creationTimestamp }: { readonly creationTimestamp: string }, nowMs: number) =>
  nowMs - (timeMs(creationTimestamp) ?? 0) < 120_000;

function claimFindings({ claims, pods, nowMs }: ClusterSnapshot): Finding[] {
  return claims
    .filter(({ status, metadata }) => status.phase !== "Bound" && !isRecentlyCreated(metadata, nowMs))
    .flatMap(({ metadata: { namespace, name }, status }): Finding[] => {
      const consumerPods = pods.filter(
        ({ metadata, spec }) =>
          metadata.namespace === namespace &&
          spec.volumes?.some((volume) => volume.persistentVolumeClaim?.claimName === name),
      );
      // A PVC that no pod uses may just be waiting for its first consumer.
      if (consumerPods.length === 0 && status.phase !== "Lost") return [];
      return [
        {
          id: "ClaimUnbound",
          about: `${namespace}/${name}`,
          severity: "medium",
          finding: `the volume ${namespace}/${name} is not bound to a volume`,
          risk: "containers that use this volume cannot start",
          command: wherryCommand(["describe", "pvc", name], namespace),
          autoFixable: false,
        },
      ];
    });
}
