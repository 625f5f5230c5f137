/** Serves the API server's logs, exec, attach and port-forward requests for the pods on this node. */

import { abortAfter, type Clock } from "../env/clock.ts";
import type { ContainerStatus } from "../kinds/core/pod/status.ts";
import { containerWaitingMessage, logRemovedText } from "../kinds/core/pod/waiting_container.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { badRequest, notFound, StatusError } from "../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import type { AttachRequest, ExecRequest, LogRequest } from "../wherry_api/node/kubelet_request_handler.ts";
import type { AttachGate } from "./container/attach_gate.ts";
import type { PodIdentity } from "./container/names.ts";
import {
  type ContainerRuntime,
  type LogChunk,
  type ObservedContainer,
  RuntimeError,
  type RuntimeStream,
} from "./container/runtime.ts";
import type { Connection, Dialer } from "./host.ts";
import { handleKubeletRequest, type KubeletApiSources } from "./kubelet_api.ts";
import { instancesOf, runningSandbox } from "./pod/actions.ts";
import type { RuntimeCache } from "./pod/runtime_cache.ts";
import { containerSpec } from "./pod/worker_context.ts";

export interface KubeletRequestHandlerOptions extends KubeletApiSources {
  readonly runtime: ContainerRuntime;
  readonly runtimeCache: RuntimeCache;
  readonly dialer: Dialer;
  /** Delays the start of a one-off container until its client has attached, so that no output is lost. */
  readonly attachGate: AttachGate;
  readonly clock: Clock;
  /** Maps a mirror pod's UID to its static pod's UID. Other UIDs are returned unchanged. */
  localUid(uid: string): string;
  /** Finds a pod of this node by its UID. */
  pod(uid: string): Observed<Pod> | undefined;
}

const dialTimeoutMs = 10_000;

function asStatusError(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  if (!(error instanceof RuntimeError)) return new StatusError(500, "InternalError", String(error), undefined, error);
  if (error.code === "NotFound") return new StatusError(404, "NotFound", error.message, undefined, error);
  if (error.code === "Unavailable") return new StatusError(503, "ServiceUnavailable", error.message, undefined, error);
  if (error.code === "InvalidArgument") return badRequest(error.message, error);
  return new StatusError(500, "InternalError", error.message, undefined, error);
}

export class KubeletRequestHandler {
  readonly #options: KubeletRequestHandlerOptions;

  constructor(options: KubeletRequestHandlerOptions) {
    this.#options = options;
  }

  #withLocalUid(pod: PodIdentity): PodIdentity {
    return { ...pod, uid: this.#options.localUid(pod.uid) };
  }

  /**
   * Returns the container's instances (one Docker container per run), newest first. Throws StatusError if this node has
   * no such pod or container.
   */
  #instances(pod: PodIdentity, container: string): ObservedContainer[] {
    const podObject = this.#options.pod(pod.uid);
    const instances = instancesOf(this.#options.runtimeCache.forPod(pod.uid), container);
    if (podObject === undefined && instances.length === 0) throw notFound({ group: "", plural: "pods" }, pod.name);
    if (podObject && containerSpec(podObject, container) === undefined)
      throw badRequest(`container ${container} is not valid for pod ${pod.name}`);
    return instances;
  }

  #runningInstance(pod: PodIdentity, container: string): ObservedContainer {
    const [latest] = this.#instances(pod, container);
    if (latest === undefined) throw this.#waitingError(pod, container);
    if (latest.state === "running") return latest;
    throw badRequest(`container "${container}" in pod "${pod.name}" is not running: its state is ${latest.state}`);
  }

  #statusOf(pod: PodIdentity, container: string): DeepReadonly<ContainerStatus> | undefined {
    const {
      containerStatuses = [],
      initContainerStatuses = [],
      ephemeralContainerStatuses = [],
    } = this.#options.pod(pod.uid)?.status ?? {};
    const statuses = [...containerStatuses, ...initContainerStatuses, ...ephemeralContainerStatuses];
    return statuses.find(({ name }) => name === container);
  }

  #waitingError(pod: PodIdentity, container: string): StatusError {
    const reason = this.#statusOf(pod, container)?.state?.waiting?.reason ?? "ContainerCreating";
    return badRequest(containerWaitingMessage(container, pod.name, reason));
  }

  /**
   * Finds the instance for `logs --previous`, which is the instance in the status's `lastState`. This is not always the
   * second newest: while the container waits to restart, `lastState` refers to the newest instance.
   */
  #previousInstance(
    pod: PodIdentity,
    container: string,
    instances: readonly ObservedContainer[],
  ): ObservedContainer | undefined {
    const id = this.#statusOf(pod, container)?.lastState?.terminated?.containerID;
    return instances.find((instance) => id === `docker://${instance.id}`);
  }

  async logs(request: LogRequest, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const { container, previous } = request;
    const pod = this.#withLocalUid(request.pod);
    const instances = this.#instances(pod, container).filter(({ state }) => state !== "created");
    const instance = previous ? this.#previousInstance(pod, container, instances) : instances[0];
    if (instance === undefined) {
      if (previous) throw badRequest(`previous terminated container "${container}" in pod "${pod.name}" not found`);
      if (this.#statusOf(pod, container)?.state?.terminated?.containerID)
        throw badRequest(`the log of container "${container}" in pod "${pod.name}" ${logRemovedText}`);
      throw this.#waitingError(pod, container);
    }
    const since =
      request.sinceTime !== undefined
        ? Date.parse(request.sinceTime) / 1000
        : request.sinceSeconds !== undefined
          ? this.#options.clock.now() / 1000 - request.sinceSeconds
          : undefined;
    const stream = request.stream ?? "All";
    try {
      const chunks = await this.#options.runtime.logs(
        instance.id,
        {
          follow: request.follow && instance.state === "running",
          timestamps: request.timestamps,
          stdout: stream !== "Stderr",
          stderr: stream !== "Stdout",
          ...(request.tailLines === undefined ? {} : { tailLines: request.tailLines }),
          ...(since === undefined ? {} : { since }),
        },
        signal,
      );
      return limitOutput(chunks, request.limitBytes);
    } catch (error) {
      throw asStatusError(error);
    }
  }

  async exec(request: ExecRequest): Promise<RuntimeStream> {
    const { id } = this.#runningInstance(this.#withLocalUid(request.pod), request.container);
    try {
      const { command, stdin, tty, mark } = request;
      return await this.#options.runtime.exec(id, { command, stdin, tty, mark });
    } catch (error) {
      throw asStatusError(error);
    }
  }

  async attach(request: AttachRequest): Promise<RuntimeStream> {
    const { runtime, attachGate } = this.#options;
    const { container, stdin, tty } = request;
    const pod = this.#withLocalUid(request.pod);
    const open = (id: string) => runtime.attach(id, { stdin, tty });
    try {
      return (
        (await attachGate.attach(pod.uid, container, open)) ?? (await open(this.#runningInstance(pod, container).id))
      );
    } catch (error) {
      throw asStatusError(error);
    }
  }

  async serve(method: string, pathAndQuery: string): Promise<Response> {
    return handleKubeletRequest(method, pathAndQuery, this.#options);
  }

  async portForward(apiPod: PodIdentity, port: number): Promise<Connection> {
    const pod = this.#withLocalUid(apiPod);
    const podObject = this.#options.pod(pod.uid);
    if (podObject === undefined) throw notFound({ group: "", plural: "pods" }, pod.name);
    const { podIP } = podObject.status;
    if (!podIP) throw badRequest(`pod "${pod.name}" has no IP address yet: its phase is ${podObject.status.phase}`);
    const { clock, dialer, runtimeCache } = this.#options;
    const dial = (connect: (signal: AbortSignal) => Promise<Connection>) => {
      const timeout = abortAfter(clock, dialTimeoutMs);
      return connect(timeout.signal).finally(() => timeout.cancel());
    };
    const dialPodIp = () => dial((signal) => dialer.connect(podIP, port, signal));
    const pid = runningSandbox(runtimeCache.forPod(pod.uid))?.pid;
    try {
      // Loopback comes first, as in Kubernetes, because many servers trust only localhost. The pod's IP reaches a
      // server that listens only there, or that runs in gVisor.
      return await (pid ? dial((signal) => dialer.connectInNetns(pid, port, signal)).catch(dialPodIp) : dialPodIp());
    } catch (error) {
      throw new StatusError(
        500,
        "InternalError",
        `cannot forward to port ${port} of pod "${pod.name}"`,
        undefined,
        error,
      );
    }
  }
}

async function* limitOutput(
  chunks: AsyncIterable<LogChunk>,
  limitBytes: number | undefined,
): AsyncGenerator<Uint8Array> {
  let remainingBytes = limitBytes ?? Number.POSITIVE_INFINITY;
  for await (const { bytes } of chunks) {
    if (remainingBytes <= 0) return;
    yield bytes.length > remainingBytes ? bytes.subarray(0, remainingBytes) : bytes;
    remainingBytes -= bytes.length;
  }
}
