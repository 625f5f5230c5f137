/** Injects the faults of a randomized volume test, and tracks which are active. At most one node is down at a time. */
import type { DestinationState, DumpState, Outage, VolumeTestCluster } from "./cluster.ts";
import type { User } from "./user.ts";

export class Faults {
  /** The state of the application's database dump command. */
  dump: DumpState = "works";
  /** The state of the backup destination. */
  destination: DestinationState = "mounted";
  downNode: { readonly node: string; readonly outage: Outage } | undefined;
  /** The node whose storage pool is out of space. */
  nodeWithFullPool: string | undefined;
  taintedNode: string | undefined;
  readonly #cluster: VolumeTestCluster;
  readonly #user: User;

  constructor(cluster: VolumeTestCluster, user: User) {
    this.#cluster = cluster;
    this.#user = user;
  }

  /** Whether all nodes are up and have space. */
  get areNodesHealthy(): boolean {
    return this.downNode === undefined && this.nodeWithFullPool === undefined;
  }

  get isDestinationReadable(): boolean {
    return this.destination === "mounted" || this.destination === "full";
  }

  setDump(state: DumpState): Promise<void> {
    this.dump = state;
    return this.#cluster.setDumpState(state);
  }

  setDestination(state: DestinationState): Promise<void> {
    this.destination = state;
    return this.#cluster.setDestinationState(state);
  }

  setFullPool(node: string | undefined): void {
    this.nodeWithFullPool = node;
    this.#cluster.simulated?.setNodeWithFullPool(node);
  }

  async setTaintedNode(node: string | undefined): Promise<void> {
    if (this.taintedNode !== undefined) await this.#user.runOrReport(`taint node ${this.taintedNode} maintenance-`);
    if (node !== undefined) await this.#user.runOrReport(`taint node ${node} maintenance=true:NoSchedule`);
    this.taintedNode = node;
  }

  takeDown(node: string, outage: Outage): Promise<void> {
    this.downNode = { node, outage };
    return this.#cluster.takeDown(node, outage);
  }

  async bringUp(): Promise<void> {
    if (this.downNode !== undefined) await this.#cluster.bringUp(this.downNode.node);
    this.downNode = undefined;
  }

  /**
   * Ends all faults, but leaves the tainted node as it is. An administrator sets a taint on purpose, so the application
   * must be able to run while the taint remains.
   */
  async clearAllExceptTaint(): Promise<void> {
    this.#cluster.simulated?.setUnreadableVolume(undefined);
    this.setFullPool(undefined);
    await this.setDump("works");
    await this.setDestination("mounted");
    await this.bringUp();
  }
}
