import type { BuilderHost } from "../apps/builds/node/builder.ts";
import type { Git } from "../apps/sources/git/git.ts";
import type { NodeUpgradeHandler } from "../cluster/upgrade/node_protocol.ts";
import type { Lego } from "../control/ingress/acme/dns_challenges.ts";
import type { Layers } from "../data/files/node/layers.ts";
import type { VolumeWriter } from "../data/files/restore/operations.ts";
import type { Freezer } from "../data/volumes/backup/freezer.ts";
import type { Guard } from "../data/volumes/fencing/guard.ts";
import type { DirectoryCopier } from "../data/volumes/move/directory_copier.ts";
import type { Pool } from "../data/volumes/pool/pool.ts";
import type { Restic } from "../data/volumes/repository/restic.ts";
import type { RestoreFiles } from "../data/volumes/restore/files.ts";
import type { ReplayContainers } from "../data/volumes/wal/replay/replay.ts";
import type { CommandRunner } from "../env/command_runner.ts";
import type { WebSocketClient } from "../env/http.ts";
import type { NodeLogs } from "../health/logs/node_logs.ts";
import type { ContainerRuntime } from "../node/container/runtime.ts";
import type { PluginSockets } from "../node/csi/plugin_sockets.ts";
import type { Dialer, HostInfo, PodFiles, ShutdownInhibitor } from "../node/host.ts";
import type { DockerVolumes } from "../node/image_volumes/docker_volumes.ts";
import type { HostAddressManager } from "../node/load_balancer/host_addresses.ts";
import type { StorageDirectories } from "../node/local_path/storage_directories.ts";
import type { DiskStats } from "../node/metrics/disk_stats.ts";
import type { KernelFiles } from "../node/metrics/kernel_files.ts";
import type { PublicJoin } from "../node/network/handshake_gate.ts";
import type { PodNetwork } from "../node/network/pod_network_link.ts";
import type { ForkFirewall } from "../policy/forks/fork_view.ts";
import type { LinkLocalFirewall } from "../policy/link_local/guard.ts";
import type { PolicyFirewall } from "../policy/policy_view.ts";
import type { HostIpv6 } from "../proxy/ipv6_ports.ts";
import type { HostListeningPort, ProxyLink } from "../proxy/state.ts";
import type { ReadFlows } from "../proxy/traffic/kernel_flow.ts";
import type { ApiPortEnv } from "./api/api_port.ts";
import type { ApiAddressEnv } from "./api_address/api_address.ts";
import type { EmbeddedDatastoreEnv } from "./datastore/embedded_datastore.ts";
import type { EtcdEnv } from "./datastore/etcd_port.ts";
import type { ExternalEtcdEnv } from "./datastore/external_etcd.ts";

/** All I/O that a node performs. up.ts supplies the real implementations, and the simulator supplies fakes. */
export interface ServerEnv extends ApiAddressEnv, ApiPortEnv, EmbeddedDatastoreEnv, EtcdEnv, ExternalEtcdEnv {
  /** The container runtime, limited to this cluster's containers. */
  readonly containerRuntime: (clusterUid: string) => ContainerRuntime;
  /** Manages Docker volumes. Absent if the runtime is not Docker. */
  readonly dockerVolumes?: (clusterUid: string) => DockerVolumes;
  /** Keeps and searches the logs of this node. Absent in the simulator. */
  readonly nodeLogs?: NodeLogs;
  /** Reads the files that containers have written. If absent, none are saved. */
  readonly layers?: Layers;
  /** Loads the code that restores saved files into volumes. */
  readonly loadVolumeWriter?: () => Promise<VolumeWriter>;
  /** Runs restic for volume backups. */
  readonly restic?: Restic;
  /** Runs lego for DNS challenges. */
  readonly lego?: Lego;
  /** Runs Kustomize for the manifests directory. If absent, that directory is not applied. */
  readonly commandRunner?: CommandRunner;
  /** Loads the code that runs git. */
  readonly loadGit?: () => Promise<Git>;
  /** Loads the code that runs image builds. */
  readonly loadBuilderHost?: () => Promise<BuilderHost>;
  /**
   * Triggers garbage collection during a large transfer, to limit memory use. Call it with the size of each transferred
   * chunk. Absent in the simulator.
   */
  readonly collectTransferGarbage?: (transferredBytes: number) => void;
  /** Pauses containers during a volume backup. */
  readonly freezer?: Freezer;
  /** The file operations for restoring volumes. Absent if `restic` is absent. */
  readonly restoreFiles?: RestoreFiles;
  /** Loads the code that runs a database's image to replay its log. */
  readonly loadReplayContainers?: () => Promise<ReplayContainers>;
  /** Upgrades this node's executable. If absent, the node does not take part in upgrades. */
  readonly installation?: NodeUpgradeHandler;
  readonly dialer: Dialer;
  readonly webSocketClient: WebSocketClient;
  readonly podNetwork: PodNetwork;
  /** Set if this node has joined at a public address, so that it uses WireGuard without a flag. */
  readonly publicJoin?: PublicJoin | undefined;
  /** The fencing process, which freezes a volume's pods when this node's lease on the volume expires. */
  readonly guard: Guard;
  /** Says why this host has no watchdog for fencing. Absent if none is wanted. */
  readonly findWatchdogProblem?: () => Promise<string | undefined>;
  /** Manages the load balancer addresses that this host announces. */
  readonly addressManager: HostAddressManager;
  /** Applies NetworkPolicies in the kernel. */
  readonly policyFirewall: PolicyFirewall;
  readonly forkFirewall: ForkFirewall;
  readonly linkLocalFirewall: LinkLocalFirewall;
  readonly shutdownInhibitor: ShutdownInhibitor;
  /** Whether the host is shutting down or rebooting. Never throws. */
  readonly isHostShuttingDown?: () => Promise<boolean>;
  readonly podFiles: PodFiles;
  /** Connects to CSI drivers and device plugins. */
  readonly plugins: PluginSockets;
  /** The btrfs file system that stores replicated volumes. */
  readonly pool: Pool;
  readonly storageDirectories: StorageDirectories;
  /** Loads the code that copies volumes between nodes. */
  readonly loadDirectoryCopier?: () => Promise<DirectoryCopier>;
  readonly readHostInfo: () => Promise<HostInfo>;
  readonly kernelFiles: KernelFiles;
  readonly diskStats: DiskStats;
  /** Resolves an external hostname. The result is empty if the name does not exist. */
  readonly resolveHost: (host: string) => Promise<readonly string[]>;
  /** Returns the CAA records of exactly this name. Absent in the simulator. */
  readonly resolveCaa?: (name: string) => Promise<readonly { readonly issue?: string | undefined }[]>;
  /** The ports on which the host's processes are listening. */
  readonly listeningPorts: () => Promise<readonly HostListeningPort[]>;
  /** The networks that the host is attached to, such as "192.0.2.0/24", sorted. */
  readonly localNetworks: () => readonly string[];
  /** The addresses at which other hosts reach this one over IPv6, the preferred one first. */
  readonly localIpv6Addresses?: () => readonly string[];
  /** See `HostReport`. */
  readonly closedToIpv6?: () => readonly string[];
  /** Resolves to undefined if the host has no IPv6. */
  readonly hostIpv6?: () => Promise<HostIpv6 | undefined>;
  /** Reads the kernel's connection tracking counters. Absent if they are unavailable. */
  readonly readFlows?: ReadFlows;
  /** Finds or starts the proxy process. */
  readonly connectProxy: () => Promise<ProxyLink & { close(): void }>;
}
