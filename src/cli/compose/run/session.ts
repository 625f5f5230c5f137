/** Creates the one-off pod of `compose run`, connects it to the terminal and removes it. */

import { deleteObject, removeAndWait } from "../../../apps/model/api/objects.ts";
import type { Target } from "../../../apps/model/objects/manifest.ts";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, readObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import type { WebSocketClientConnection } from "../../../env/http.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { ignoreNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import type { Cli } from "../../cli.ts";
import { deployContext } from "../../client/deploy_context.ts";
import { channelProtocols, type StreamOptions, streamContainer, streamQuery } from "../../streams/container_stream.ts";
import { type Container, containerOf } from "../containers.ts";

export interface OneOffPod extends Target {
  readonly container: string;
}

/** Thrown if the container could not be started. */
export class StartError extends Error {}

const pollMs = 150;
const attachErrorWaitMs = 2000;
const transientErrorTimeoutMs = 30_000;
const startTimeoutMs = 30 * 60_000;
const statusChannel = 3;

/**
 * Creates the pod and its NetworkPolicy. The policy is created first, so that the pod never runs unprotected. Once the
 * pod exists, the policy gets an ownerReference to the pod, so that both are deleted together.
 */
export async function createOneOff(cli: Cli, namespace: string, pod: AnyObject, policy: AnyObject | undefined) {
  const { api } = await cli.session();
  const name = pod.metadata?.name ?? "";
  if (policy) await api.json({ method: "POST", path: resourcePath(networkPolicyKind, namespace), body: policy });
  const created = await api
    .json({ method: "POST", path: resourcePath(podKind, namespace), body: pod })
    .catch(async (error: unknown) => {
      if (policy) await deleteObject(api, { kind: networkPolicyKind, namespace, name });
      throw error;
    });
  if (policy === undefined) return;
  const ownerReferences = [{ apiVersion: "v1", kind: "Pod", name, uid: anyObject(created).metadata?.uid }];
  await api.json({
    method: "PATCH",
    path: resourcePath(networkPolicyKind, namespace, name),
    contentType: "application/merge-patch+json",
    body: { metadata: { ownerReferences } },
  });
}

export async function removeOneOff(cli: Cli, oneOff: OneOffPod): Promise<void> {
  await removeAndWait(await deployContext(cli), oneOff).catch(ignoreNotFound);
}

async function readContainer(cli: Cli, { namespace, name, container }: OneOffPod): Promise<Container> {
  return containerOf(await readObject((await cli.session()).api, podKind, namespace, name), container, 0);
}

/** Polls until `step` returns a result. Throws if the container cannot start. */
async function pollDuringStartup<T>(
  cli: Cli,
  oneOff: OneOffPod,
  signal: AbortSignal,
  step: (container: Container) => Promise<T | undefined>,
): Promise<T> {
  const { clock } = cli.env;
  const sinceMs = clock.monotonicMs();
  for (;;) {
    signal.throwIfAborted();
    const container = await readContainer(cli, oneOff);
    const { reason, pod } = container;
    const { waiting, terminated } = pod.status.containerStatuses?.[0]?.state ?? {};
    const waitedMs = clock.monotonicMs() - sinceMs;
    const isStuck =
      /^(ErrImage|ImagePullBackOff|InvalidImageName|StartError|ContainerCannotRun)/.test(
        terminated?.reason ?? reason,
      ) ||
      (pod.status.phase === "Failed" && terminated === undefined) ||
      waitedMs > (/^(Unschedulable|CreateContainer)/.test(reason) ? transientErrorTimeoutMs : startTimeoutMs);
    if (isStuck) {
      const unschedulable = pod.status.conditions?.find((condition) => condition.reason === "Unschedulable")?.message;
      const cause =
        terminated?.message ?? waiting?.message ?? pod.status.message ?? unschedulable ?? (reason || "timed out");
      throw new StartError(`cannot start ${oneOff.name}: ${cause}`);
    }
    const result = await step(container);
    if (result !== undefined) return result;
    await sleep(clock, pollMs, signal);
  }
}

export const waitUntilStarted = (cli: Cli, oneOff: OneOffPod, signal: AbortSignal) =>
  pollDuringStartup(cli, oneOff, signal, async (container) => (container.state === "created" ? undefined : container));

/**
 * Attaches to the container, or returns undefined if attaching is not possible yet. The WebSocket opens even if the
 * attach fails, and the node then sends the error as the first message. This function waits briefly for such an error,
 * because stdin that is sent on a failed connection would be lost.
 */
async function tryAttach(cli: Cli, { namespace, name, container }: OneOffPod, options: StreamOptions) {
  const { api } = await cli.session();
  const path = resourcePath(podKind, namespace, name, "attach");
  const connection = await api
    .webSocket(path, streamQuery(container, options), channelProtocols)
    .catch((error: unknown) => {
      if (!(error instanceof StatusError) || ![400, 404].includes(error.code)) throw error;
    });
  if (connection === undefined) return undefined;
  const messages = connection.messages[Symbol.asyncIterator]();
  const firstRead = messages.next();
  const stopTimer = new AbortController();
  const firstMessage = await Promise.race([firstRead, sleep(cli.env.clock, attachErrorWaitMs, stopTimer.signal)]);
  stopTimer.abort();
  if (firstMessage !== undefined && (firstMessage.done || firstMessage.value[0] === statusChannel))
    return void connection.close(1000);
  async function* allMessages() {
    for (let next = await firstRead; !next.done; next = await messages.next()) yield next.value;
  }
  const attachedConnection: WebSocketClientConnection = {
    protocol: connection.protocol,
    closed: connection.closed,
    messages: allMessages(),
    send: (frame) => connection.send(frame),
    close: (code, reason) => connection.close(code, reason),
  };
  return attachedConnection;
}

/**
 * Runs the container attached to the terminal, and returns its exit code. The node starts the container only after this
 * client has attached.
 */
export async function runAttached(cli: Cli, oneOff: OneOffPod, options: StreamOptions, signal: AbortSignal) {
  const { terminal, clock } = cli.env;
  const { connection, state } = await pollDuringStartup(cli, oneOff, signal, async ({ state, pod }) => {
    const connection = state === "exited" || !pod.spec.nodeName ? undefined : await tryAttach(cli, oneOff, options);
    return connection === undefined && state !== "exited" ? undefined : { connection, state };
  });
  if (state !== "created")
    await cli.warn(
      `warning: the container started before this command was attached. Its complete output is in: wherry logs ${oneOff.name} -n ${oneOff.namespace}`,
    );
  const started = waitUntilStarted(cli, oneOff, signal);
  if (connection === undefined) await printLog(cli, oneOff);
  else {
    // Send the terminal size after the start, because Docker can only resize a running container's terminal.
    const onResize: typeof terminal.onResize = (resize) => {
      started.then(resize, () => undefined);
      return terminal.onResize(resize);
    };
    const close = () => connection.close(1000);
    signal.addEventListener("abort", close);
    started.catch(close);
    await streamContainer(connection, { ...terminal, onResize }, options).catch(async (error: unknown) => {
      await started;
      throw error;
    });
  }
  await started;
  for (;;) {
    signal.throwIfAborted();
    const { state, exitCode, pod } = await readContainer(cli, oneOff);
    if (state === "exited" && exitCode !== undefined) return exitCode;
    if (state === "exited")
      throw new Error(`${oneOff.name} was terminated: ${pod.status.message ?? pod.status.reason}`);
    await sleep(clock, pollMs, signal);
  }
}

async function printLog(cli: Cli, { namespace, name, container }: OneOffPod): Promise<void> {
  const { api } = await cli.session();
  const path = resourcePath(podKind, namespace, name, "log");
  for await (const chunk of await api.stream({ method: "GET", path, query: query({ container }), accept: "*/*" }))
    await cli.env.terminal.write(chunk);
}
