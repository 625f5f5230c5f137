/** Findings about whether the nodes of a cluster can work together, from each node's own checks. */

import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isPrivateIpv4 } from "../../../lib/ipv4.ts";
import type { NodeCheck } from "../../../wherry_api/node/node_check.ts";
import { checkNodesCommand, pathCommand, pathProblems } from "../../../wherry_api/node/pod_network.ts";
import { checkHandshakeCommand } from "../../../wherry_api/node/wireguard.ts";
import { quoted } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import { publicPairFindings } from "./public_pair_findings.ts";

export interface NodeChecks {
  readonly checks: readonly NodeCheck[];
  readonly nodes?: readonly Observed<Node>[];
  /** The names of the nodes that are servers. */
  readonly servers: readonly string[];
  readonly backupDirectory?: string | undefined;
}

export function nodeCheckFindings({ checks, nodes = [], servers, backupDirectory }: NodeChecks): Finding[] {
  const publicPairs = publicPairFindings(nodes);
  const ofServers = servers.length > 1 ? checks.filter(({ node }) => servers.includes(node)) : [];
  return [
    ...checks.flatMap(pathFindings),
    ...(backupDirectory === undefined ? [] : backupFindings(ofServers, backupDirectory)),
    ...prerequisiteFindings(ofServers),
    ...(publicPairs.length > 0 ? publicPairs : encryptionFindings(checks)),
  ];
}

function pathFindings({ node, paths }: NodeCheck): Finding[] {
  const finding = pathProblems(node, paths).join("; ");
  if (finding === "") return [];
  return [
    {
      id: "PodsCutOff",
      about: node,
      severity: "high",
      finding,
      risk: "sites on another node do not answer here, and services cannot reach each other across nodes",
      command: pathCommand(paths),
      autoFixable: false,
    },
  ];
}

function backupFindings(checks: readonly NodeCheck[], directory: string): Finding[] {
  // If no server has the archive, it is gone, which the backup itself reports.
  const reference = checks.find(({ backups }) => backups === "same" || backups === "present")?.node;
  return checks.flatMap(({ node, backups }): Finding[] => {
    const problem =
      (backups === "missing" && "does not exist") ||
      (backups === "unreadable" && "cannot be read") ||
      (backups === "different" && reference !== undefined && `is not the one that has the backups on ${reference}`);
    if (!problem) return [];
    return [
      {
        id: "BackupsNotShared",
        about: node,
        severity: "high",
        finding: `the backup directory ${directory} on ${node} ${problem}`,
        risk: `backups fail whenever ${node} is the leader or has a volume. Every server needs the same share at that path, also in /etc/fstab; or back up to an S3 bucket`,
        command: `mkdir -p ${quoted(directory)} && mount SHARE ${quoted(directory)}   # on ${node}`,
        autoFixable: false,
      },
    ];
  });
}

/** Servers that lack the same thing share one finding. */
function prerequisiteFindings(checks: readonly NodeCheck[]): Finding[] {
  const groups = (field: "poolProblem" | "watchdogProblem") =>
    [...Map.groupBy(checks, (check) => check[field])].flatMap(([problem, group]) =>
      problem === undefined ? [] : { problem, group, about: group.map(({ node }) => node).join(", ") },
    );
  const common = { severity: "low", autoFixable: false } as const;
  return [
    ...groups("poolProblem").map(
      ({ problem, group, about }): Finding => ({
        ...common,
        id: "NoBtrfs",
        about,
        finding: `${about} cannot keep copies of volumes: ${problem}`,
        risk: "apps with volumes cannot fail over there",
        command: group.some((check) => check.lacksBtrfsProgs)
          ? `apt-get install btrfs-progs   # on ${about}`
          : `${checkNodesCommand}   # checks again`,
      }),
    ),
    ...groups("watchdogProblem").map(
      ({ problem, about }): Finding => ({
        ...common,
        id: "NoWatchdog",
        about,
        finding: `there is no watchdog on ${about}: ${problem}`,
        risk: "apps with volumes do not fail over from there automatically",
        command: `modprobe softdog   # on ${about}; if the kernel lacks the module, install the distribution's kernel`,
      }),
    ),
  ];
}

/** The other unencrypted paths: the owner has chosen them, or an address is not publicly routable. */
function encryptionFindings(checks: readonly NodeCheck[]): Finding[] {
  const exposed = checks
    .flatMap(({ paths }) => paths)
    .filter(({ kind, via }) => kind !== undefined && kind !== "wireguard" && !isPrivateIpv4(via));
  if (exposed.length === 0) return [];
  const nodes = [...new Set(exposed.map(({ node, via }) => `${node} (${via})`))].sort();
  return [
    {
      id: "PodTrafficUnencrypted",
      severity: "low",
      finding: `pod traffic crosses a public network unencrypted, to ${nodes.join(", ")}`,
      risk: "others on that network can read visitors' requests and database queries between nodes. Use WireGuard, or set --node-ip to addresses on a private network",
      command: `${checkHandshakeCommand}   # needs wireguard-tools on every node; then on each in turn: echo WHERRY_POD_NETWORK=wireguard >>/etc/default/wherry && systemctl restart wherry`,
      autoFixable: false,
    },
  ];
}
