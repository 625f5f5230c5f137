/**
 * Registers the Node, and keeps its status and its Lease up to date. Writes are infrequent, but important changes are
 * written immediately.
 */

import type { Client } from "../../client/client.ts";
import type { EventRecorder } from "../../client/events.ts";
import { type Clock, rfc3339Micro, sleep, sleepUntilNextTick } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { type Lease, leaseKind } from "../../kinds/coordination/lease.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { defaultModeAnnotation, networkFixAnnotation } from "../../wherry_api/node/pod_network.ts";
import { wireguardDefaultAnnotation } from "../../wherry_api/node/wireguard.ts";
import type { ContainerRuntime, RuntimeVersion } from "../container/runtime.ts";
import type { PressureCondition } from "../eviction/pressure.ts";
import type { HostInfo } from "../host.ts";
import type { PublicJoin } from "../network/handshake_gate.ts";
import type { NodeSettings } from "../node_settings.ts";
import { declaredMetadata } from "./declared_metadata.ts";
import { type DeviceCounts, statusPatch } from "./node_resources.ts";
import { networkProblemType, nodeLabels, nodeStatus, statusesDiffer } from "./node_status.ts";

export interface RegistrationOptions {
  readonly client: Client;
  /**
   * A client with admin rights, which are needed to set the Node's role and arbitrary labels and taints. Undefined
   * unless this node is a server (control-plane node).
   */
  readonly adminClient: Client | undefined;
  readonly events: EventRecorder;
  readonly runtime: ContainerRuntime;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  readonly nodeIp: string;
  readonly podCidr: string;
  readonly kubeletPort: number;
  readonly kubeletVersion: string;
  readonly hostInfo: HostInfo;
  /** The reasons why this node cannot run pods; empty if it is ready. */
  problems(): readonly string[];
  /** Network problems that do not make the node NotReady. */
  networkProblems(): readonly string[];
  networkFix(): string | undefined;
  readonly publicJoin?: PublicJoin | undefined;
  readonly settings: NodeSettings;
  /** Returns the number of devices for each device plugin resource. `capacity` is the Node's current capacity. */
  devices?(capacity: Readonly<Record<string, string>>): Promise<DeviceCounts>;
  /** The node's current pressure conditions. */
  pressures(): readonly PressureCondition[];
  isMemoryShort(): boolean;
  /** Called when the Node is Ready in the API and its not-ready taint no longer blocks pods. */
  onReady(): void;
}

const checkIntervalMs = 10_000;
const forcedReportIntervalMs = 300_000;
const retryMs = 1000;
/** If the runtime or the network is not ready at startup, the first status report waits for up to this long. */
const startupGraceMs = 1000;
/**
 * How long to wait for the not-ready taint to be removed from a Ready node. The wait is bounded because the node
 * lifecycle controller may not be running.
 */
const taintTimeoutMs = 2000;
const taintCheckMs = 25;
const notReadyTaint = "node.kubernetes.io/not-ready";
const leaseNamespace = "kube-node-lease";
const leaseSeconds = 40;
const renewIntervalMs = 10_000;
/** Many providers drop packets with a pod's address, so new nodes use a tunnel. Existing nodes keep their routes. */
const newNodeAnnotations = ({ publicJoin }: RegistrationOptions) => ({
  [defaultModeAnnotation]: "vxlan",
  ...(publicJoin && { [wireguardDefaultAnnotation]: "true" }),
});

interface ReportResult {
  readonly node: Observed<Node>;
  readonly previousNode: Observed<Node> | undefined;
  readonly didWrite: boolean;
}

export class NodeRegistration {
  readonly #options: RegistrationOptions;
  #runtimeVersion: RuntimeVersion | undefined;
  #wake: () => void = () => undefined;
  #dirty = false;
  /**
   * The UID of the Node to which --node-label and --node-taint were last applied. A re-created Node has a new UID, so
   * the flags are applied again.
   */
  #flagsAppliedToNodeUid: string | undefined;
  /** The message of the last ImageStoreChanged event, so that the event is not repeated. */
  #lastImageStoreMessage: string | undefined;
  /** Whether the node was cordoned at the last check. */
  #cordoned: boolean | undefined;

  constructor(options: RegistrationOptions) {
    this.#options = options;
  }

  /** Requests a status update, because the node's state has changed. */
  trigger(): void {
    this.#dirty = true;
    this.#wake();
  }

  /** Runs until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#runStatusLoop(signal), this.#runLeaseLoop(signal)]);
  }

  async #runStatusLoop(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    const startedMs = clock.monotonicMs();
    let lastReportAtMs = Number.NEGATIVE_INFINITY;
    let readySinceMs: number | undefined;
    let isFailing = false;
    while (!signal.aborted) {
      this.#dirty = false;
      const hasProblems = this.#options.problems().length > 0;
      const graceLeftMs = startedMs + startupGraceMs - clock.monotonicMs();
      let delayMs = hasProblems ? retryMs : checkIntervalMs;
      try {
        // Delay the first report while the runtime and network start. Otherwise a new Node would get a not-ready taint,
        // and a restarted node would briefly become NotReady.
        if (hasProblems && graceLeftMs > 0) delayMs = graceLeftMs;
        else {
          const force = clock.monotonicMs() - lastReportAtMs >= forcedReportIntervalMs;
          const { node, previousNode, didWrite } = await this.#reportOnce(force);
          isFailing = false;
          if (didWrite) lastReportAtMs = clock.monotonicMs();
          this.#recordChangeEvents(node, previousNode);
          readySinceMs = isReady(node) ? (readySinceMs ?? clock.monotonicMs()) : undefined;
          if (readySinceMs !== undefined) {
            const tainted = node.spec.taints?.some(({ key }) => key === notReadyTaint) ?? false;
            if (!tainted || clock.monotonicMs() - readySinceMs >= taintTimeoutMs) this.#options.onReady();
            else delayMs = taintCheckMs;
          }
        }
      } catch (error) {
        // Warn only once, because a loss of quorum may last for hours.
        const level = isFailing ? "debug" : "warn";
        log[level]("cannot update the node's status; retrying", { error: describeError(error) });
        isFailing = true;
        delayMs = retryMs;
      }
      const sleepAbort = new AbortController();
      const stop = () => sleepAbort.abort();
      this.#wake = stop;
      signal.addEventListener("abort", stop, { once: true });
      if (!this.#dirty)
        await (delayMs === checkIntervalMs ? sleepUntilNextTick : sleep)(clock, delayMs, sleepAbort.signal);
      signal.removeEventListener("abort", stop);
    }
  }

  /** Records Node events when a condition changes, or when the node is cordoned or uncordoned. */
  #recordChangeEvents(node: Observed<Node>, previousNode: Observed<Node> | undefined): void {
    const report = (reason: string) =>
      this.#options.events.report(node, "Normal", reason, `Node ${node.metadata.name} status is now: ${reason}`);
    const isNodeReady = isReady(node);
    if (isNodeReady !== (previousNode !== undefined && isReady(previousNode)))
      report(isNodeReady ? "NodeReady" : "NodeNotReady");
    for (const [type, [startReason, endReason]] of Object.entries(pressureReasons)) {
      const isSet = (snapshot: Observed<Node> | undefined) => snapshot !== undefined && isConditionTrue(snapshot, type);
      if (isSet(node) !== isSet(previousNode)) report(isSet(node) ? startReason : endReason);
    }
    const problem = networkProblemOf(node);
    if (problem !== undefined && problem !== (previousNode && networkProblemOf(previousNode)))
      this.#options.events.report(node, "Warning", networkProblemType, problem);
    // `imageStoreWarning` is set if Docker has switched between its classic and containerd image stores.
    const imageStoreMessage = this.#runtimeVersion?.imageStoreWarning;
    if (imageStoreMessage !== undefined && imageStoreMessage !== this.#lastImageStoreMessage) {
      this.#options.events.report(node, "Warning", "ImageStoreChanged", imageStoreMessage);
      this.#lastImageStoreMessage = imageStoreMessage;
    }
    const cordoned = node.spec.unschedulable ?? false;
    if (cordoned !== (this.#cordoned ?? cordoned)) report(cordoned ? "NodeNotSchedulable" : "NodeSchedulable");
    this.#cordoned = cordoned;
  }

  async #reportOnce(force: boolean): Promise<ReportResult> {
    const { client, runtime, clock, hostInfo, nodeIp, nodeName, kubeletPort, kubeletVersion, podCidr } = this.#options;
    const problems = [...this.#options.problems()];
    // Query the runtime again with each forced (periodic) report, because reloading Docker's configuration can add
    // runtime handlers.
    if (force && problems.length === 0 && this.#runtimeVersion !== undefined)
      this.#runtimeVersion = await runtime.version().catch(() => this.#runtimeVersion);
    if (problems.length === 0 && this.#runtimeVersion === undefined) {
      try {
        this.#runtimeVersion = await runtime.version();
      } catch (error) {
        problems.push(`container runtime is down: ${describeError(error)}`);
      }
    }
    // Forget the version during an outage, because Docker may have been upgraded by the time it is reachable again.
    if (problems.length > 0) this.#runtimeVersion = undefined;
    const node = await this.#getAndLabelNode();
    const oldStatus = node?.status ?? {};
    const shouldListImages = force && problems.length === 0;
    const images = shouldListImages ? await runtime.listImages().catch(() => undefined) : undefined;
    const previouslyReportedImages = oldStatus.images?.map(({ names, sizeBytes }) => ({
      id: "",
      tags: names ?? [],
      sizeBytes: Number(sizeBytes ?? 0),
      user: "",
    }));
    const status = nodeStatus(
      {
        hostInfo,
        nodeIp,
        nodeName,
        kubeletPort,
        kubeletVersion,
        runtime: this.#runtimeVersion,
        images: images ?? previouslyReportedImages ?? [],
        problems,
        networkProblems: this.#options.networkProblems(),
        settings: this.#options.settings,
        pressures: this.#options.pressures(),
        isMemoryShort: this.#options.isMemoryShort(),
        devices: await this.#options.devices?.(oldStatus.capacity ?? {}),
        nowMs: clock.now(),
      },
      oldStatus,
    );
    if (node === undefined) {
      const { settings, adminClient } = this.#options;
      const declared = declaredMetadata({}, settings, adminClient !== undefined);
      const labels = { ...declared.labels, ...nodeLabels(nodeName, hostInfo) };
      const created = await (adminClient ?? client).create(nodeKind, {
        metadata: {
          name: nodeName,
          labels,
          annotations: { ...declared.annotations, ...newNodeAnnotations(this.#options) },
        },
        spec: { podCIDR: podCidr, podCIDRs: [podCidr], taints: declared.taints },
        status,
      });
      this.#flagsAppliedToNodeUid = created.metadata.uid;
      return { node: created, previousNode: undefined, didWrite: true };
    }
    const fix = this.#options.networkFix();
    if (node.metadata.annotations?.[networkFixAnnotation] !== fix) {
      const body = { metadata: { annotations: { [networkFixAnnotation]: fix ?? null } } };
      await client.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", body);
    }
    if (!force && !statusesDiffer(node.status, status)) return { node, previousNode: node, didWrite: false };
    const written = await client.patch(
      nodeKind,
      { name: nodeName },
      "application/merge-patch+json",
      { status: statusPatch(oldStatus, status) },
      { subresource: "status" },
    );
    return { node: written, previousNode: node, didWrite: true };
  }

  /** Gets the Node and adds any missing labels. Returns undefined if it does not exist yet. */
  async #getAndLabelNode(): Promise<Observed<Node> | undefined> {
    const { client, nodeName, hostInfo } = this.#options;
    const labels = nodeLabels(nodeName, hostInfo);
    let node: Observed<Node>;
    try {
      node = await client.get(nodeKind, { name: nodeName });
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
    if (this.#flagsAppliedToNodeUid !== node.metadata.uid) node = await this.#applyDeclaredMetadata(node);
    const missing = Object.entries(labels).filter(([key, value]) => node.metadata.labels?.[key] !== value);
    // The server creates an agent's Node, which has no address until the agent's first report.
    const isNew = (node.status.addresses ?? []).length === 0;
    if (missing.length === 0 && !isNew) return node;
    const body = {
      metadata: {
        labels: Object.fromEntries(missing),
        ...(isNew && { annotations: newNodeAnnotations(this.#options) }),
      },
    };
    return client.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", body);
  }

  /**
   * Applies --node-label and --node-taint to the Node. This runs before the first status write, so that a new node is
   * never Ready without its labels and taints.
   */
  async #applyDeclaredMetadata(node: Observed<Node>): Promise<Observed<Node>> {
    const { client, adminClient, settings, nodeName, log } = this.#options;
    const { patch, conflictingTaints, removed } = declaredMetadata(node, settings, adminClient !== undefined);
    const writer = adminClient ?? client;
    const written = patch && (await writer.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", patch));
    for (const taint of removed.taints)
      log.warn("removed a taint that is no longer in --node-taint; to keep it, pass it at every start", { taint });
    for (const label of removed.labels)
      log.warn("removed a label that is no longer in --node-label; to keep it, pass it at every start", { label });
    for (const taint of conflictingTaints)
      log.warn("--node-taint is not applied, because the Node has this taint with another value; remove that first", {
        taint,
      });
    this.#flagsAppliedToNodeUid = node.metadata.uid;
    return written ?? node;
  }

  async #runLeaseLoop(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    let lease: Observed<Lease> | undefined;
    while (!signal.aborted) {
      let delayMs = renewIntervalMs;
      try {
        lease = await this.#renewOnce(lease);
      } catch (error) {
        lease = undefined;
        delayMs = retryMs;
        log.debug("cannot renew the node's lease; retrying", { error: describeError(error) });
      }
      await (lease === undefined ? sleep : sleepUntilNextTick)(clock, delayMs, signal);
    }
  }

  async #renewOnce(cachedLease: Observed<Lease> | undefined): Promise<Observed<Lease>> {
    const { client, clock, nodeName } = this.#options;
    const name = { namespace: leaseNamespace, name: nodeName };
    const renewTime = rfc3339Micro(clock.now());
    let lease = cachedLease;
    if (lease === undefined) {
      try {
        lease = await client.get(leaseKind, name);
      } catch (error) {
        if (!isNotFound(error)) throw error;
        const node = await client.get(nodeKind, { name: nodeName });
        return client.create(leaseKind, {
          metadata: {
            ...name,
            ownerReferences: [{ apiVersion: "v1", kind: "Node", name: nodeName, uid: node.metadata.uid }],
          },
          spec: { holderIdentity: nodeName, leaseDurationSeconds: leaseSeconds, renewTime },
        });
      }
    }
    const renewed = mutableCopy(lease);
    renewed.spec = { ...renewed.spec, holderIdentity: nodeName, leaseDurationSeconds: leaseSeconds, renewTime };
    return client.update(leaseKind, renewed);
  }
}

/** The event reasons for the start and end of each pressure condition. */
const pressureReasons: Readonly<Record<PressureCondition, readonly [startReason: string, endReason: string]>> = {
  MemoryPressure: ["NodeHasInsufficientMemory", "NodeHasSufficientMemory"],
  DiskPressure: ["NodeHasDiskPressure", "NodeHasNoDiskPressure"],
  PIDPressure: ["NodeHasInsufficientPID", "NodeHasSufficientPID"],
};

function isConditionTrue({ status }: Observed<Node>, condition: string): boolean {
  return status.conditions?.find(({ type }) => type === condition)?.status === "True";
}

function networkProblemOf({ status }: Observed<Node>): string | undefined {
  return status.conditions?.find(({ type }) => type === networkProblemType)?.message;
}

function isReady(node: Observed<Node>): boolean {
  return isConditionTrue(node, "Ready");
}
