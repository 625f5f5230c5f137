/**
 * Counts connections by source and destination, from samples of conntrack. Conntrack retains closed connections for two
 * minutes, so samples a few seconds apart miss none. Each connection is counted by exactly one node: the client's node
 * if the client is a pod, and otherwise the node that forwarded the connection to a Service's pod.
 */

import { formatIp, parseCidr } from "../../lib/ip.ts";
import type { NodeTraffic } from "../../wherry_api/metrics/traffic_report.ts";
import type { KernelFlow } from "./kernel_flow.ts";
import { SlidingWindowSums } from "./sliding_window_sums.ts";

export interface TrafficNetworks {
  /** This node's pod CIDR, such as "10.42.0.0/24". */
  readonly podCidr: string;
  readonly clusterCidr: string;
  readonly serviceCidr: string;
  readonly nodeIp: string;
}

export const retentionMs = 120_000;

/**
 * The source and destination of a connection. Connections are counted per path, and each path becomes one entry in the
 * report's `calls` field.
 */
type TrafficPath = Omit<NodeTraffic["calls"][number], "connections" | "bytes">;

interface CountedPath {
  readonly path: TrafficPath;
  connections: number;
}

export class TrafficCounter {
  readonly #classifyFlow: (flow: KernelFlow) => TrafficPath | undefined;
  readonly #bytes = new SlidingWindowSums(retentionMs);
  /** The byte count of each connection at the last sample. Undefined before the first sample. */
  #lastSample: { readonly atMs: number; readonly bytesByFlow: ReadonlyMap<number, number> } | undefined;
  #paths: ReadonlyMap<string, CountedPath> = new Map();

  constructor(networks: TrafficNetworks) {
    this.#classifyFlow = flowClassifier(networks);
  }

  async sample(flows: AsyncIterable<readonly KernelFlow[]>, nowMs: number): Promise<void> {
    const bytesByFlow = new Map<number, number>();
    const paths = new Map<string, CountedPath>();
    const newBytesByPath = new Map<string, number>();
    for await (const batch of flows)
      for (const flow of batch) {
        const path = this.#classifyFlow(flow);
        if (path === undefined) continue;
        const key = `${path.from} ${path.to} ${path.port} ${path.endpoint ?? ""}`;
        const existing = paths.get(key);
        if (existing === undefined) paths.set(key, { path, connections: 1 });
        else existing.connections++;
        bytesByFlow.set(flow.id, flow.bytes);
        // Bytes from before the first sample were transferred at an unknown time, so they are not counted.
        const increase = flow.bytes - (this.#lastSample?.bytesByFlow.get(flow.id) ?? 0);
        if (this.#lastSample !== undefined && increase > 0)
          newBytesByPath.set(key, (newBytesByPath.get(key) ?? 0) + increase);
      }
    if (this.#lastSample !== undefined) this.#bytes.add(this.#lastSample.atMs, nowMs, newBytesByPath);
    this.#lastSample = { atMs: nowMs, bytesByFlow };
    this.#paths = paths;
  }

  report(): Omit<NodeTraffic, "requests"> {
    const bytes = this.#bytes.sums();
    const calls = [...this.#paths].map(([key, { path, connections }]) => ({
      ...path,
      connections,
      bytes: bytes.get(key) ?? 0,
    }));
    return { seconds: this.#bytes.coveredSeconds, calls };
  }
}

/**
 * Returns a function that classifies a flow by source and destination. That function returns undefined if the flow is
 * not application traffic or if another node counts it.
 */
function flowClassifier(networks: TrafficNetworks): (flow: KernelFlow) => TrafficPath | undefined {
  const isLocalPod = cidrMatcher(networks.podCidr);
  const isPod = cidrMatcher(networks.clusterCidr);
  const isService = cidrMatcher(networks.serviceCidr);
  const bridgeAddress = Number(parseCidr(networks.podCidr)?.value ?? 0) + 1;
  const hostRanges = ["127.0.0.0/8", "169.254.0.0/16", networks.nodeIp].map(cidrMatcher);
  const isHost = (address: number) => address === bridgeAddress || hostRanges.some((test) => test(address));
  const formatAddress = (value: number) => formatIp({ family: "IPv4", value: BigInt(value) });
  return ({ sourceIp, destinationIp, port, replySourceIp }) => {
    const isForwarded = destinationIp !== replySourceIp;
    const isFromPod = isPod(sourceIp) && !isHost(sourceIp);
    // Count a pod's connection only if the pod is on this node. Count any other connection only if this node forwarded
    // it.
    if (isFromPod ? !isLocalPod(sourceIp) : !isForwarded) return undefined;
    const endpoint = isPod(replySourceIp) ? formatAddress(replySourceIp) : undefined;
    if (endpoint === undefined && !isService(destinationIp)) return undefined;
    return {
      from: isFromPod ? formatAddress(sourceIp) : isHost(sourceIp) ? "node" : "outside",
      to: formatAddress(destinationIp),
      port,
      ...(endpoint === undefined ? {} : { endpoint }),
    };
  };
}

/** Returns a function that tests whether an address is in `network`, which is a CIDR or a single address. */
function cidrMatcher(network: string): (address: number) => boolean {
  const { value, length } = parseCidr(network.includes("/") ? network : `${network}/32`) ?? { value: -1n, length: 32 };
  const size = 2 ** (32 - length);
  const first = Number(value);
  return (address) => address >= first && address < first + size;
}
