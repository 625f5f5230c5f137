import { Client } from "../client/client.ts";
import { Informers } from "../client/informers.ts";
import { keyOf } from "../client/object.ts";
import type { ApiCall } from "../client/transport.ts";
import { rfc3339 } from "../env/clock.ts";
import type { DaemonSet } from "../kinds/apps/daemon_set.ts";
import type { Deployment } from "../kinds/apps/deployment.ts";
import type { StatefulSet } from "../kinds/apps/stateful_set.ts";
import { podKind } from "../kinds/core/pod.ts";
import { mutableCopy } from "../kinds/kind.ts";
import { isConflict, isNotFound, StatusError } from "../kinds/meta/status_error.ts";
import type { VirtualClock } from "../sim/clock.ts";
import { FakeApi } from "../sim/fake_api.ts";
import type { Simulation } from "../sim/simulation.ts";
import type { ControlContext, StartController } from "./context.ts";
import { isPodReady, type ObservedPod } from "./pod_state.ts";
import { targetNode } from "./workloads/daemon_set/nodes.ts";

export interface TestCluster extends ControlContext {
  readonly api: FakeApi;
  readonly clock: VirtualClock;
  readonly sim: Simulation;
  run(...controllers: StartController[]): void;
}

/** Creates a client and informers for an in-memory API server. Call `run` on the result to start controllers. */
export function testCluster(sim: Simulation): TestCluster {
  const api = new FakeApi(sim.clock, sim.random.fork());
  const client = new Client(api);
  const { clock, random, log, signal } = sim;
  const informers = new Informers({ client, clock, random, log });
  const context = { client, informers, clock, random, log };
  return {
    ...context,
    api,
    sim,
    run(...controllers) {
      for (const start of controllers) start(context, signal);
      informers.start(signal);
    },
  };
}

/**
 * Starts controllers on a leader whose client loses a tenth of its requests and responses. The returned function ends
 * the leader's term, after which all of its requests fail.
 */
export function startFlakyLeader({ api, clock, log, sim }: TestCluster, ...controllers: StartController[]): () => void {
  const term = new AbortController();
  const signal = AbortSignal.any([term.signal, sim.signal]);
  const random = sim.random.fork();
  const unavailableError = () => new StatusError(503, "ServiceUnavailable", "temporarily unavailable");
  const client = new Client({
    async send(call) {
      if (signal.aborted || random.chance(0.1)) throw unavailableError();
      const response = await api.send(call);
      if (random.chance(0.1)) throw unavailableError();
      return response;
    },
    watch: (call, watchSignal) => api.watch(call, watchSignal),
  });
  const context = { client, clock, log, random, informers: new Informers({ client, clock, log, random }) };
  for (const start of controllers) start(context, signal);
  context.informers.start(signal);
  return () => term.abort();
}

export interface FakeNodeOptions {
  /** Virtual milliseconds until a pod is ready, or undefined if it never becomes ready. */
  readyAfterMs(pod: ObservedPod): number | undefined;
  /** Virtual milliseconds until a terminating pod is removed. Default: 500. */
  removeAfterMs?: number;
  /** Returns the container's exit code and how long it runs after becoming ready, or undefined if it never exits. */
  exit?(pod: ObservedPod): { readonly afterMs: number; readonly code: number } | undefined;
  /** The node to bind pods to. Defaults to the node in the pod's node affinity, or else "node-1". */
  readonly nodeName?: string;
  /** Nodes whose kubelet is unresponsive: their pods are neither started nor removed. */
  readonly unresponsiveNodes?: ReadonlySet<string>;
  /** Whether to bind unscheduled pods. Default: true. */
  readonly bindsPods?: boolean;
}

/** Simulates the scheduler and the kubelet: binds pods, marks them ready, and removes terminating pods. */
export function runFakeNode(
  { client, informers, clock }: Pick<ControlContext, "client" | "informers" | "clock">,
  options: FakeNodeOptions,
): void {
  const pods = informers.of(podKind);
  const scheduledSteps = new Set<string>();
  let nextHostNumber = 1;
  const later = (delayMs: number, action: () => Promise<unknown>) =>
    clock.schedule(delayMs, () => {
      action().catch((error) => {
        if (!isNotFound(error) && !isConflict(error)) throw error;
      });
    });
  const advancePod = (pod: ObservedPod) => {
    const { uid, name, namespace = "", deletionTimestamp } = pod.metadata;
    const nodeName = options.nodeName ?? targetNode(pod) ?? "node-1";
    if (options.unresponsiveNodes?.has(pod.spec.nodeName ?? "")) return;
    if (deletionTimestamp !== undefined) {
      if (scheduledSteps.has(`${uid} ends`)) return;
      scheduledSteps.add(`${uid} ends`);
      later(options.removeAfterMs ?? 500, () =>
        client.delete(podKind, pod.metadata, { gracePeriodSeconds: 0, preconditions: { uid } }),
      );
      return;
    }
    if (pod.spec.nodeName && pod.spec.nodeName !== nodeName) return;
    if (!pod.spec.nodeName) {
      if (options.bindsPods !== false && !scheduledSteps.has(uid)) {
        scheduledSteps.add(uid);
        later(0, () => client.bind({ namespace, name, uid }, nodeName));
      }
      return;
    }
    const delay = options.readyAfterMs(pod);
    if (scheduledSteps.has(`${uid} starts`) || isPodReady(pod) || delay === undefined) return;
    scheduledSteps.add(`${uid} starts`);
    const podIP = `10.42.0.${nextHostNumber++}`;
    later(delay, async () => {
      const latest = pods.byKey(keyOf(pod));
      if (latest?.metadata.uid !== uid || latest.metadata.deletionTimestamp !== undefined) return;
      const copy = mutableCopy(latest);
      const ready = { type: "Ready", status: "True", lastTransitionTime: rfc3339(clock.now()) };
      copy.status = {
        ...copy.status,
        phase: "Running",
        podIP,
        podIPs: [{ ip: podIP }],
        conditions: [...(copy.status.conditions ?? []).filter(({ type }) => type !== "Ready"), ready],
      };
      await client.updateStatus(podKind, copy);
      const exit = options.exit?.(latest);
      if (exit !== undefined) later(exit.afterMs, () => terminate(latest, exit.code));
    });
  };
  const terminate = async ({ metadata }: ObservedPod, exitCode: number) => {
    const copy = mutableCopy(await client.get(podKind, metadata));
    if (copy.metadata.uid !== metadata.uid) return;
    const finishedAt = rfc3339(clock.now());
    const terminated = { exitCode, finishedAt };
    copy.status = {
      ...copy.status,
      phase: exitCode === 0 ? "Succeeded" : "Failed",
      conditions: [{ type: "Ready", status: "False", lastTransitionTime: finishedAt }],
      containerStatuses: [
        { name: "main", image: "", imageID: "", ready: false, restartCount: 0, state: { terminated } },
      ],
    };
    await client.updateStatus(podKind, copy);
  };
  pods.on({ add: advancePod, update: advancePod });
}

export function deploymentOf(
  name: string,
  spec: Partial<NonNullable<Deployment["spec"]>> = {},
  image = "nginx:1",
): Deployment {
  const labels = { app: name };
  return {
    metadata: { namespace: "default", name },
    spec: {
      replicas: 3,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: "main", image }] } },
      strategy: { type: "RollingUpdate", rollingUpdate: { maxSurge: "25%", maxUnavailable: "25%" } },
      revisionHistoryLimit: 10,
      progressDeadlineSeconds: 600,
      ...spec,
    },
  };
}

export function statefulSetOf(
  name: string,
  spec: Partial<NonNullable<StatefulSet["spec"]>> = {},
  image = "nginx:1",
): StatefulSet {
  const labels = { app: name };
  return {
    metadata: { namespace: "default", name },
    spec: {
      replicas: 3,
      serviceName: name,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: "main", image }] } },
      podManagementPolicy: "OrderedReady",
      updateStrategy: { type: "RollingUpdate", rollingUpdate: { partition: 0 } },
      revisionHistoryLimit: 10,
      ...spec,
    },
  };
}

export function daemonSetOf(
  name: string,
  spec: Partial<NonNullable<DaemonSet["spec"]>> = {},
  image = "nginx:1",
): DaemonSet {
  const labels = { app: name };
  return {
    metadata: { namespace: "default", name },
    spec: {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: "main", image }] } },
      updateStrategy: { type: "RollingUpdate", rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } },
      revisionHistoryLimit: 10,
      ...spec,
    },
  };
}

/**
 * Injects faults until the returned function is called: fails a tenth of the controllers' writes, drops watches, and
 * compacts the API server's watch history.
 */
export function injectFaults(
  { api, clock, sim: { random } }: TestCluster,
  isExempt: (call: ApiCall) => boolean = () => false,
): () => void {
  let isInjecting = true;
  api.intercept = (call) => {
    if (isInjecting && isControllerWrite(call) && !isExempt(call) && random.chance(0.1))
      throw new StatusError(503, "ServiceUnavailable", "temporarily unavailable");
  };
  const injectWatchFaults = () => {
    if (!isInjecting) return;
    if (random.chance(0.5)) api.dropWatches();
    if (random.chance(0.2)) api.compact();
    clock.schedule(random.between(100, 3000), injectWatchFaults);
  };
  injectWatchFaults();
  return () => {
    isInjecting = false;
  };
}

/** Whether the call is a write by a controller, rather than by `runFakeNode`. */
function isControllerWrite({ verb, resource, subresource, body }: ApiCall): boolean {
  if (verb === "get" || verb === "list") return false;
  if (resource.plural !== "pods") return true;
  // Safe cast: Wherry's client always sends DeleteOptions as the body of a delete.
  if (verb === "delete") return (body as { readonly gracePeriodSeconds?: number }).gracePeriodSeconds !== 0;
  return subresource === undefined;
}
