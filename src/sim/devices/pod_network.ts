/** A simulated pod network. It records each pod's IP, and checks that no two pods have the same IP. */

import { type Clock, sleep } from "../../env/clock.ts";
import type { ClientConnection } from "../../node/network/client_connections.ts";
import type {
  NetworkRepairResult,
  NodeNetworkConfig,
  NodeRoute,
  PodNetwork,
} from "../../node/network/pod_network_link.ts";
import type { PathCheck } from "../../wherry_api/node/pod_network.ts";
import type { WireguardCheck } from "../../wherry_api/node/wireguard_check.ts";

export class SimPodNetwork implements PodNetwork {
  readonly #clock: Clock;
  /** The address of each attached pod, by UID. */
  readonly addressByPodUid = new Map<string, string>();
  /** The incoming connections of each sandbox, by its process ID. */
  readonly connectionsByPid = new Map<number, readonly ClientConnection[]>();
  config: NodeNetworkConfig | undefined;
  routes: readonly NodeRoute[] = [];
  /** Fault injection: the number of upcoming calls that fail. */
  remainingFailures = 0;

  /** Fault injection: the parts of the network that other software has removed. */
  removedParts: string[] = [];
  /** Fault injection: if set, `restore` fails with this message. */
  restoreError: string | undefined;

  readonly #hasNetns: (podUid: string) => boolean;

  /**
   * `hasNetns` reports whether a pod's network namespace exists. When the namespace is deleted, the kernel also removes
   * the pod's network interface.
   */
  constructor(clock: Clock, hasNetns: (podUid: string) => boolean = () => true) {
    this.#clock = clock;
    this.#hasNetns = hasNetns;
  }

  /** Returns the addresses of the attached pods whose network namespace still exists. */
  liveAttachments(): ReadonlyMap<string, string> {
    for (const uid of [...this.addressByPodUid.keys()]) if (!this.#hasNetns(uid)) this.addressByPodUid.delete(uid);
    return this.addressByPodUid;
  }

  async #simulateCall(action: string): Promise<void> {
    await sleep(this.#clock, 7);
    if (this.remainingFailures === 0) return;
    this.remainingFailures--;
    throw new Error(`the simulated pod network fails to ${action}`);
  }

  async prepareNode(config: NodeNetworkConfig): Promise<void> {
    await this.#simulateCall("prepare the node");
    this.config = config;
  }

  async setRoutes(routes: readonly NodeRoute[]): Promise<void> {
    await this.#simulateCall("set routes");
    this.routes = routes;
  }

  async checkPaths(): Promise<readonly PathCheck[]> {
    return this.routes.map(({ nodeName: node, via, podCidr }) => ({
      node,
      via,
      podCidr,
      kind: "vxlan",
      result: "open",
    }));
  }

  publicKey(): Promise<string> {
    return Promise.reject(new Error("There is no WireGuard in the simulator"));
  }

  async handshakenPeers(): Promise<ReadonlySet<string>> {
    return new Set();
  }

  async checkWireguard(): Promise<WireguardCheck> {
    return { problem: "has a kernel without the WireGuard module" };
  }

  async restore(): Promise<NetworkRepairResult> {
    if (this.restoreError !== undefined) throw new Error(this.restoreError);
    return { restored: this.removedParts.splice(0), problems: [] };
  }

  async attach(podUid: string, pid: number, address: string): Promise<void> {
    await this.#simulateCall("attach");
    if (this.config === undefined) throw new Error("attach before prepareNode");
    if (pid === 0) throw new Error(`the pod ${podUid} has no process to attach`);
    for (const [other, otherAddress] of this.addressByPodUid)
      if (otherAddress === address && other !== podUid && this.#hasNetns(other))
        throw new Error(`${address} belongs to ${other}, not to ${podUid}`);
    this.addressByPodUid.set(podUid, address);
  }

  async clientConnections(pid: number) {
    return this.connectionsByPid.get(pid) ?? [];
  }

  async closeConnections(pid: number, connections: readonly ClientConnection[]) {
    const open = (await this.clientConnections(pid)).filter((one) => !connections.includes(one));
    this.connectionsByPid.set(pid, open);
  }

  async detach(podUid: string): Promise<void> {
    await this.#simulateCall("detach");
    this.addressByPodUid.delete(podUid);
  }

  async tearDownNode(): Promise<void> {
    await this.#simulateCall("remove the node");
    this.addressByPodUid.clear();
    this.config = undefined;
  }
}
