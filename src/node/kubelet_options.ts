/**
 * The kubelet's configuration and dependencies. All side effects are injected, so the kubelet can also run in the
 * simulator.
 */

import type { Client } from "../client/client.ts";
import type { Informer } from "../client/informer.ts";
import type { Clock } from "../env/clock.ts";
import type { HttpClient } from "../env/http.ts";
import type { Log } from "../env/log.ts";
import type { Pki } from "../env/pki.ts";
import type { Random } from "../env/random.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { MetricFamily } from "../lib/prometheus_text.ts";
import type { NodeTraffic } from "../wherry_api/metrics/traffic_report.ts";
import type { ContainerRuntime } from "./container/runtime.ts";
import type { PluginSockets } from "./csi/plugin_sockets.ts";
import type { EvictionOptions } from "./eviction/eviction.ts";
import type { Dialer, HostInfo, PodFiles, ShutdownInhibitor } from "./host.ts";
import type { ImageOrigins } from "./images/origins.ts";
import type { ImagePeers } from "./images/peers.ts";
import type { DiskStats } from "./metrics/disk_stats.ts";
import type { KernelFiles } from "./metrics/kernel_files.ts";
import type { ContainerSample } from "./metrics/usage_history.ts";
import type { EndpointGate } from "./network/endpoint_gate.ts";
import type { PublicJoin } from "./network/handshake_gate.ts";
import type { PodNetwork } from "./network/pod_network_link.ts";
import type { PodNetworkMode } from "./network/pod_network_mode.ts";
import type { PolicyGate } from "./network/policy_gate.ts";
import type { NodeSettings } from "./node_settings.ts";
import type { PausedContainers } from "./probes/handlers.ts";
import type { StoragePlugin } from "./volumes/storage_plugin.ts";

export interface KubeletOptions {
  /** Frees disk space by purging the deleted volumes that Wherry still keeps. */
  readonly reclaimVolumeSpace?: EvictionOptions["reclaimVolumeSpace"];
  readonly reclaimLogs?: EvictionOptions["reclaimLogs"];
  /** Frees the memory or disk space that image builds use. */
  readonly reclaimBuilds?: EvictionOptions["reclaimBuilds"];
  readonly client: Client;
  /**
   * An admin client, which is allowed to set the Node's role and any label or taint. Set only on a server (control
   * plane) node.
   */
  readonly adminClient?: Client | undefined;
  /** An informer for this node's pods. The caller must run it. */
  readonly pods: Informer<Pod>;
  readonly runtime: ContainerRuntime;
  /**
   * Returns the current monotonic time if the pod is frozen now, or else the time at which it was last frozen. The
   * kubelet uses this to ignore probes that failed during a freeze. A node that loses its lease on a volume freezes the
   * pods that use the volume, so that they cannot write to it.
   */
  readonly lastFrozenMs?: (podUid: string) => number | undefined;
  /** Tracks the containers that a backup or a snapshot has paused, so that their probes do not fail. */
  readonly paused?: PausedContainers | undefined;
  readonly podNetwork: PodNetwork;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly http: HttpClient;
  readonly dialer: Dialer;
  readonly files: PodFiles;
  readonly pki: Pick<Pki, "createStubRequest">;
  readonly plugins: PluginSockets;
  /** Built-in CSI drivers. */
  readonly storagePlugins?: readonly StoragePlugin[];
  readonly hostInfo: HostInfo;
  /** Reads the node's current resolv.conf, which changes with the host's network. */
  readonly resolvConf: () => Promise<string>;
  readonly kernelFiles: KernelFiles;
  readonly disks: DiskStats;
  /** The interface to the Service proxy, used to wait until a terminating pod gets no new connections. */
  readonly endpointGate: EndpointGate;
  /** The interface to NetworkPolicy enforcement. Absent if NetworkPolicies are not enforced. */
  readonly policies?: PolicyGate;
  /** Absent if there are no other nodes to fetch images from. */
  readonly imagePeers?: ImagePeers;
  /** Returns those of the images that the cluster's workloads name (default: with `client`). */
  readonly imagesNamedByWorkloads?: (images: readonly string[], signal: AbortSignal) => Promise<readonly string[]>;
  /** Records which images this node has pulled. The kubelet shares this record with the backup code. */
  readonly imageOrigins?: ImageOrigins;
  /**
   * A client for watching all Nodes, which is needed to set up routes to their pods. The node's own client is not
   * authorized to watch other Nodes.
   */
  readonly networkClient: Client;
  readonly nodeName: string;
  readonly nodeIp: string;
  /** Pod files are stored under DATA-DIR/kubelet/pods. */
  readonly dataDir: string;
  /** This node's part of the cluster CIDR, such as "10.42.0.0/24". */
  readonly podCidr: string;
  readonly clusterCidr: string;
  readonly serviceCidr: string;
  readonly podNetworkMode: PodNetworkMode;
  /** Set if this node has joined at a public address, so that it uses WireGuard without a flag. */
  readonly publicJoin?: PublicJoin | undefined;
  /** True if this node's address may change or be behind NAT. Set on agent (worker) nodes. */
  readonly mayRoam?: boolean;
  readonly mtu?: number;
  /** The IP of the cluster DNS, if there is one. */
  readonly clusterDns?: string;
  readonly clusterDomain: string;
  readonly settings: NodeSettings;
  readonly shutdownInhibitor: ShutdownInhibitor;
  /** See `ShutdownOptions`. */
  readonly podsToDrain?: () => Promise<readonly string[]>;
  /** Additional metrics for the kubelet to serve: those of its API clients and of the ingress proxy. */
  readonly extraMetrics: () => readonly MetricFamily[] | Promise<readonly MetricFamily[]>;
  /** Statistics of the connections between this node's pods. Absent if they are not collected. */
  readonly traffic?: TrafficStatsReader;
  /** Gets the containers' usage once a minute. */
  readonly onUsage?: (samples: readonly ContainerSample[]) => void;
  /** The port that serves the kubelet's metrics. */
  readonly kubeletPort: number;
  /** For example "v1.37.0+wherry.0.1.0". */
  readonly kubeletVersion: string;
}

type TrafficStatsReader = (() => Promise<NodeTraffic>) | undefined;
