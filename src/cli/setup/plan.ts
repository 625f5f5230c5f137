/** Decides what `wherry setup` does on a host, or why it refuses. It has no effects. See DESIGN.md. */
import { nodeService } from "../../cluster/installation/service.ts";
import { hasEnoughSwap } from "../../cluster/installation/swap_plan.ts";
import type { Architecture } from "../../env/architecture.ts";
import { formatCapacity } from "../../lib/byte_size.ts";
import type { JoinRole } from "../../wherry_api/cluster/bootstrap_token.ts";
import { UsageError } from "../errors.ts";
import type { HostFacts, NodeFacts } from "./host_facts.ts";
import { type WantedPackage, withoutCommit } from "./packages.ts";
import { planSwapStep, type SwapFlags, type SwapStep } from "./swap_step.ts";

export type Role = JoinRole | "relay";

export type Step =
  | { readonly kind: "install"; readonly wanted: WantedPackage }
  | SwapStep
  /** Installs Docker and the other programs that the Debian package recommends. */
  | { readonly kind: "addPrograms" }
  | { readonly kind: "tune" }
  | { readonly kind: "create" }
  | { readonly kind: "start" }
  | { readonly kind: "join"; readonly role: JoinRole }
  | { readonly kind: "enrol"; readonly address: string };

export interface Plan {
  /** The changes to confirm. */
  readonly steps: readonly Step[];
  /** What the owner should know, whether or not there is a change. */
  readonly notes: readonly string[];
  /** Says which relay that is in use the plan takes or replaces. */
  readonly replacements?: readonly string[];
}

export interface SetupRequest extends SwapFlags {
  readonly target: string;
  readonly host: HostFacts;
  readonly clientVersion: string;
  /** The version of the package in --from. Undefined without the flag, or if the cluster decides the version. */
  readonly offeredVersion?: string | undefined;
}

export interface ClusterFacts {
  readonly version: string;
  readonly caHash: string;
  /** The servers that are connected. */
  readonly serverCount: number;
}

export const refusal = (reason: string): UsageError => new UsageError(`${reason}. Nothing was changed`);

/** Hosts report less memory than they are sold with, so these admit 512 MB for a node and 256 MB for the others. */
const requirements: Readonly<Record<Role, { memoryBytes: number; diskBytes: number; ports: readonly number[] }>> = {
  server: { memoryBytes: 400e6, diskBytes: 3e9, ports: [6443, 2380] },
  agent: { memoryBytes: 400e6, diskBytes: 3e9, ports: [] },
  witness: { memoryBytes: 180e6, diskBytes: 600e6, ports: [2380] },
  relay: { memoryBytes: 180e6, diskBytes: 600e6, ports: [80, 443] },
};

export const withArticle = (role: Role): string => `${role === "agent" ? "an" : "a"} ${role}`;

/** The plan without --role. `isNameTaken` is true if the kubeconfig has a cluster with the new context's name. */
export function planFirstServer(request: SetupRequest, context: { name: string; isNameTaken: boolean }): Plan {
  const { target, host } = request;
  const { node } = host;
  if (node !== undefined) {
    if (node.role !== "server")
      throw refusal(
        `${target} is ${withArticle(node.role)}, which has no logins. To log in, name a server of its cluster`,
      );
    requireNoNewSwap(request);
    // The owner may run the server without its service.
    const isServing = node.isRunning || host.listeners.has(6443);
    if (!isServing) requireSystem(request);
    return { steps: isServing ? [] : [{ kind: "start" }], notes: [upgradeAdvice(host)] };
  }
  requireNoOtherUse(request);
  if (host.hasTriedToJoin)
    throw refusal(
      `${target} has had a node, or has tried to join a cluster. To join, add --role. To create a new cluster, delete ${nodeService.pointerFile} there`,
    );
  if (context.isNameTaken)
    throw refusal(
      `your kubeconfig already has a different cluster named "${context.name}": choose another name with --name`,
    );
  const version = request.offeredVersion ?? withoutCommit(request.clientVersion);
  return planNewNode(request, "server", version, { kind: "create" });
}

/** The plan for --role server, agent or witness. */
export function planJoin(request: SetupRequest, role: JoinRole, cluster: ClusterFacts): Plan {
  const { host } = request;
  if (host.node === undefined) {
    requireNoOtherUse(request);
    if (role === "witness" && cluster.serverCount === 1)
      throw refusal("a witness needs two servers, but only one is connected. Add the second first, with --role server");
    return planNewNode(request, role, withoutCommit(cluster.version), { kind: "join", role });
  }
  requireSameNode(request, host.node, role, cluster);
  requireNoNewSwap(request);
  return { steps: host.node.isRunning ? [] : [{ kind: "join", role }], notes: [upgradeAdvice(host)] };
}

function requireSameNode({ target }: SetupRequest, node: NodeFacts, role: JoinRole, cluster: ClusterFacts): void {
  const removal = '"wherry uninstall --keep-program" there';
  if (node.caHash !== cluster.caHash)
    throw refusal(
      `${target} belongs to another cluster, whose data is in ${node.dataDir}. If you no longer need that node, run ${removal} first`,
    );
  if (node.role !== role)
    throw refusal(
      `${target} is already ${withArticle(node.role)} of this cluster. To change its role, remove it from the cluster, and run ${removal}`,
    );
}

/** Only the node's cluster can tell whether an existing node may have swap, and `doctor` asks it. */
function requireNoNewSwap({ target, host, swap }: SetupRequest): void {
  if (swap === true && !hasEnoughSwap(host))
    throw refusal(`${target} already has a node. To add swap, run "sudo wherry doctor --swap" there`);
}

function requireNoOtherUse({ target, host }: SetupRequest): void {
  if (host.missingDataDir !== undefined)
    throw refusal(`${target} has a node's service, but ${host.missingDataDir} has no data. Mount its disk first`);
  if (host.relay?.identity !== undefined)
    throw refusal(
      `${target} is a relay, and cannot be a node too. To upgrade it, add --role relay. To reuse it, run "wherry uninstall" there`,
    );
}

function planNewNode(request: SetupRequest, role: JoinRole, version: string, last: Step): Plan {
  const { target, host } = request;
  const architecture = requireSystem(request);
  const installs = withoutCommit(host.version ?? "") !== version;
  if (installs) requireCapacity(request, role);
  requireFreePorts(request, role);
  const steps: Step[] = installs
    ? [{ kind: "install", wanted: { kind: host.packageKind, architecture, version } }]
    : [];
  const notes: string[] = [];
  if (host.firewall !== undefined && role !== "agent")
    notes.push(`${host.firewall} is active. Open the ports of Wherry in it: wherry manual requirements`);
  if (role === "witness") return { steps: [...steps, last], notes };

  // Swapping would stall one of several servers.
  if (last.kind === "create" || role === "agent") {
    const swap = planSwapStep(host, request);
    steps.push(...swap.steps);
    notes.push(...swap.notes);
  }
  if (host.packageKind === "deb") steps.push({ kind: "addPrograms" });
  else if (!host.hasDocker)
    throw refusal(`${target} has no Docker, which Wherry can install only with apt. Install Docker there first`);
  // The settings restart Docker.
  if (!host.hasContainers) steps.push({ kind: "tune" });
  else notes.push('Docker has running containers, so its settings stay. Review them later with "wherry doctor" there.');
  for (const [port, program] of host.listeners)
    if (port === 80 || port === 443)
      notes.push(`${program} listens on port ${port}. Stop it before you deploy a site.`);
  return { steps: [...steps, last], notes };
}

export function requireSystem({ target, host }: SetupRequest): Architecture {
  if (host.architecture === undefined)
    throw refusal(
      `Wherry needs 64-bit Linux with glibc on amd64 or arm64, but ${target} has ${host.system} (${host.machine})`,
    );
  if (!host.hasSystemd)
    throw refusal(`${target} does not run systemd. To install Wherry by hand, see: wherry manual install`);
  return host.architecture;
}

export function requireCapacity({ target, host }: SetupRequest, role: Role): void {
  const { memoryBytes, diskBytes } = requirements[role];
  const needs = (bytes: number) => `${withArticle(role)} needs ${formatCapacity(bytes)}`;
  if (host.memoryBytes < memoryBytes)
    throw refusal(`${target} has ${formatCapacity(host.memoryBytes)} of memory, but ${needs(memoryBytes)}`);
  if (host.freeDiskBytes < diskBytes)
    throw refusal(`${target} has ${formatCapacity(host.freeDiskBytes)} free in /var/lib, but ${needs(diskBytes)}`);
}

export function requireFreePorts({ target, host }: SetupRequest, role: Role): void {
  for (const port of requirements[role].ports) {
    const program = host.listeners.get(port);
    if (program !== undefined)
      throw refusal(
        `${program} listens on port ${port} of ${target}, which ${withArticle(role)} needs. Stop it, or use another host`,
      );
  }
}

function upgradeAdvice({ version, packageKind }: HostFacts): string {
  const way =
    packageKind === "deb"
      ? "install the new Debian package there, and restart its service"
      : 'run "wherry upgrade" with the new archive';
  return `The host already has Wherry${version ? ` ${version}` : ""}. To upgrade it, ${way}: wherry manual upgrade`;
}
