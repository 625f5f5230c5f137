import type { Lease } from "../kinds/coordination/lease.ts";
import type { Node } from "../kinds/core/node.ts";
import type { PersistentVolumeClaim } from "../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../kinds/core/pod.ts";
import { podSummary } from "../kinds/core/pod_columns.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { timeMs } from "../kinds/timestamp.ts";
import { type CertificateView, certificateFindings } from "./certificate_findings.ts";
import { command, quoted } from "./command_text.ts";
import type { Finding } from "./finding.ts";
import { inTrouble, isDone, isReady } from "./pod_view.ts";

/** What a check of the cluster is made of; what could not be read is undefined or empty. */
export interface ClusterFacts {
  readonly nowMs: number;
  readonly servers:
    | {
        readonly members: readonly {
          readonly name: string;
          readonly role: string;
          readonly connected: boolean;
          readonly fullDisk?: string | undefined;
        }[];
        readonly hasQuorum: boolean;
      }
    | undefined;
  readonly nodes: readonly Observed<Node>[];
  /** Of the nodes; each says by its node's clock when it was renewed. */
  readonly leases: readonly Observed<Lease>[];
  readonly pods: readonly Observed<Pod>[];
  readonly claims: readonly Observed<PersistentVolumeClaim>[];
  readonly services: readonly Observed<Service>[];
  /** "none": nobody has set one up. undefined: it may not be read. */
  readonly backups: "none" | { readonly problem: string | undefined } | undefined;
  readonly certificates: readonly CertificateView[];
}

export type { CertificateView };

export function clusterFindings(facts: ClusterFacts): Finding[] {
  return [
    ...memberFindings(facts),
    ...fullStoreFindings(facts),
    ...facts.nodes.flatMap(nodeFindings),
    ...clockFindings(facts),
    ...backupFindings(facts),
    ...facts.certificates.flatMap((one) => certificateFindings(one, facts.nowMs)),
    ...podFindings(facts),
    ...claimFindings(facts),
  ];
}

/** Ports of the machines that pods and Services ask for. */
export function sharedPorts({ pods, services }: ClusterFacts): number[] {
  const ofPods = pods
    .filter(({ spec }) => spec.hostNetwork !== true)
    .flatMap(({ spec }) =>
      spec.containers.flatMap(({ ports = [] }) => ports.flatMap(({ hostPort }) => hostPort ?? [])),
    );
  const ofServices = services.flatMap(({ spec: { type, ports = [] } }) =>
    ports.flatMap(({ nodePort, port }) => [
      ...(nodePort ? [nodePort] : []),
      ...(type === "LoadBalancer" ? [port] : []),
    ]),
  );
  return [...ofPods, ...ofServices];
}

function memberFindings({ servers }: ClusterFacts): Finding[] {
  if (servers === undefined) return [];
  const voting = servers.members.filter(({ role }) => role !== "learner");
  const lost = voting.filter(({ connected }) => !connected).map(({ name }) => name);
  if (lost.length > 0)
    return [
      {
        id: "MemberLost",
        gravity: "high",
        finding: `${lost.join(" and ")} ${lost.length === 1 ? "is" : "are"} away from the cluster`,
        risk: servers.hasQuorum
          ? "the loss of another server may stop all changes"
          : "nothing can be changed until another server is back; what runs goes on",
        command: `wherry member list   # start ${lost[0]}; if it is gone for good: wherry member remove ${lost[0]}`,
        mends: false,
      },
    ];
  if (voting.length % 2 === 1) return [];
  return [
    {
      id: "EvenMembers",
      gravity: "medium",
      finding: `${voting.length} servers have a vote, an even number`,
      risk: `the loss of ${voting.length === 2 ? "either one" : "half of them"} stops all changes`,
      command: "wherry token create   # and on a third machine: wherry witness --server URL --token TOKEN",
      mends: false,
    },
  ];
}

/** A member with a full disk is connected, but does not count towards the quorum for writes. */
function fullStoreFindings({ servers }: ClusterFacts): Finding[] {
  const members = servers?.members ?? [];
  const voting = members.filter(({ role }) => role !== "learner");
  const writable = voting.filter(({ connected, fullDisk }) => connected && fullDisk === undefined).length;
  const spare = writable - (Math.floor(voting.length / 2) + 1);
  const effect =
    spare < 0
      ? "nothing can be changed"
      : spare === 0
        ? "the loss of one more stops all changes"
        : `${spare} more may fail`;
  return members.flatMap(({ name, fullDisk }): Finding[] =>
    fullDisk === undefined
      ? []
      : [
          {
            id: "MemberDiskFull",
            about: name,
            gravity: "high",
            finding: `the server ${name} cannot write: the disk of ${fullDisk} is full`,
            risk: `${writable} of ${voting.length} voting servers can write, so ${effect}`,
            command: `df -h ${quoted(fullDisk)}   # on ${name}: free some space; writes resume automatically`,
            mends: false,
          },
        ],
  );
}

function nodeFindings({ metadata: { name }, status, spec }: Observed<Node>): Finding[] {
  const condition = (type: string) => status.conditions?.find((one) => one.type === type);
  const ready = condition("Ready");
  const findings: Finding[] = [];
  const add = (id: string, finding: string, risk: string, line: string) =>
    findings.push({ id, about: name, gravity: "high", finding, risk, command: line, mends: false });
  if (ready?.status !== "True")
    add(
      "NodeNotReady",
      `the node ${name} is not ready${ready?.message ? `: ${ready.message}` : ""}`,
      "its pods are away, or will be made elsewhere",
      command(["why", `node/${name}`]),
    );
  const network = condition("NetworkProblem");
  if (network?.status === "True")
    add(
      "PodsCutOff",
      `the network of ${name} keeps pods apart: ${network.message}`,
      "pods do not reach each other, Services, or the world",
      /firewall-cmd .*$/m.exec(network.message ?? "")?.[0] ?? "nft list ruleset",
    );
  if (condition("DiskPressure")?.status === "True")
    add(
      "DiskPressure",
      `the disk of the node ${name} is too full for pods`,
      "its pods are ended, and it gets no more",
      command(["why", `node/${name}`]),
    );
  if (condition("MemoryPressure")?.status === "True")
    add(
      "MemoryPressure",
      `the node ${name} is short of memory`,
      "its pods are ended, and it gets no more",
      command(["top", "pods", "-A", "--sort-by=memory"]),
    );
  if (spec.unschedulable === true)
    findings.push({
      id: "NodeCordoned",
      about: name,
      gravity: "low",
      finding: `the node ${name} takes no new pods: somebody has cordoned it`,
      risk: "pods wait, or crowd on the others",
      command: command(["uncordon", name]),
      mends: true,
    });
  return findings;
}

/** A Lease is renewed every ten seconds. */
const [aheadMs, behindMs] = [5000, 60_000];

function clockFindings({ leases, nodes, nowMs }: ClusterFacts): Finding[] {
  return leases.flatMap(({ metadata: { name }, spec }): Finding[] => {
    const renewed = timeMs(spec.renewTime);
    const node = nodes.find((one) => one.metadata.name === name);
    const isReady = node?.status.conditions?.some(({ type, status }) => type === "Ready" && status === "True");
    if (renewed === undefined || isReady !== true) return [];
    const off = renewed - nowMs;
    if (off < aheadMs && off > -behindMs) return [];
    return [
      {
        id: "ClockOff",
        about: name,
        gravity: "high",
        finding: `the clock of ${name} is ${Math.round(Math.abs(off) / 1000)} s ${off > 0 ? "ahead of" : "behind"} this machine's`,
        risk: "certificates and logins are refused, and CronJobs run at wrong times",
        command: "timedatectl set-ntp true   # on both machines",
        mends: false,
      },
    ];
  });
}

function backupFindings({ backups, servers }: ClusterFacts): Finding[] {
  if (backups === undefined) return [];
  if (backups === "none")
    return [
      {
        id: "NoBackup",
        gravity: (servers?.members.length ?? 1) > 1 ? "medium" : "high",
        finding: "the cluster is not backed up",
        risk: "a disk that fails, or a wrong command, takes all that was set up here",
        command: 'wherry backup schedule "0 3 * * *" --to /mnt/backups',
        mends: false,
      },
    ];
  if (backups.problem === undefined) return [];
  return [
    {
      id: "BackupFailed",
      gravity: "high",
      finding: `the backup ${backups.problem}`,
      risk: "what changed since the last good one is lost with the cluster",
      command: "wherry backup schedule",
      mends: false,
    },
  ];
}

/** So many are named one by one. */
const most = 5;

function podFindings({ pods, nowMs }: ClusterFacts): Finding[] {
  const failing = pods.filter((pod) => !isDone(pod) && inTrouble(pod, nowMs) && !isYoung(pod.metadata, nowMs));
  const findings = failing.slice(0, most).map((pod): Finding => {
    const { status, restarts } = podSummary(pod);
    const { namespace, name } = pod.metadata;
    const how = status !== "Running" ? status : isReady(pod) ? "it was started again" : "it is not ready";
    return {
      id: "PodFails",
      about: `${namespace}/${name}`,
      gravity: "medium",
      finding: `the pod ${namespace}/${name} fails: ${how}${restarts > 0 ? `, ${restarts} restarts` : ""}`,
      risk: "what it serves is away",
      command: command(["why", `pod/${name}`], namespace),
      mends: false,
    };
  });
  if (failing.length > most)
    findings.push({
      id: "PodsFail",
      gravity: "medium",
      finding: `${failing.length - most} more pods fail`,
      risk: "what they serve is away",
      command: command(["status", "--watch"]),
      mends: false,
    });
  return findings;
}

/** What has been there for less than two minutes may just be starting. */
const isYoung = ({ creationTimestamp }: { readonly creationTimestamp: string }, nowMs: number) =>
  nowMs - (timeMs(creationTimestamp) ?? 0) < 120_000;

function claimFindings({ claims, pods, nowMs }: ClusterFacts): Finding[] {
  return claims
    .filter(({ status, metadata }) => status.phase !== "Bound" && !isYoung(metadata, nowMs))
    .flatMap(({ metadata: { namespace, name }, status }): Finding[] => {
      const users = pods.filter(
        ({ metadata, spec }) =>
          metadata.namespace === namespace &&
          spec.volumes?.some((volume) => volume.persistentVolumeClaim?.claimName === name),
      );
      // One that nobody uses may wait for its first pod.
      if (users.length === 0 && status.phase !== "Lost") return [];
      return [
        {
          id: "ClaimUnbound",
          about: `${namespace}/${name}`,
          gravity: "medium",
          finding: `the claim ${namespace}/${name} has no volume`,
          risk: "pods that keep their data there do not start",
          command: command(["describe", "pvc", name], namespace),
          mends: false,
        },
      ];
    });
}
