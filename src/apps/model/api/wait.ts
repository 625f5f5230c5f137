import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { watchEvents } from "../../../client/rest/watch.ts";
import { sleep } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { Target } from "../objects/manifest.ts";
import type { DeployContext } from "./context.ts";

type WaitContext = Omit<DeployContext, "report">;

/**
 * Calls `isDone` with the current object (undefined if it does not exist) and after each change, until it returns true.
 * Returns false if `timeoutMs` passes first; Infinity disables the timeout. Errors thrown by `isDone` are propagated.
 */
export async function waitForObject(
  context: WaitContext,
  target: Target,
  timeoutMs: number,
  isDone: (object: AnyObject | undefined) => boolean | Promise<boolean>,
  hasReachedServer = false,
): Promise<boolean> {
  const controller = new AbortController();
  const signal =
    context.signal === undefined ? controller.signal : AbortSignal.any([controller.signal, context.signal]);
  const { clock } = context;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const expire = () => {
    // An overdue timer means that this process has stalled, so the awaited event may still be unread.
    if (clock.monotonicMs() - deadlineMs < 1000) controller.abort();
    else timer = clock.schedule(catchUpMs, () => controller.abort());
  };
  let timer = Number.isFinite(timeoutMs) ? clock.schedule(timeoutMs, expire) : undefined;
  try {
    for await (const object of watchObjectStates(context, target, signal, hasReachedServer))
      if (await isDone(object)) return true;
    context.signal?.throwIfAborted();
    return false;
  } finally {
    timer?.cancel();
    controller.abort();
  }
}

/** How long a wait continues after a stall has outlasted its time limit. */
const catchUpMs = 10_000;

/**
 * Yields each state of the object until `signal` is aborted. Connection errors are retried every second, to survive a
 * restart or a failover. If the very first request cannot connect, the error is thrown instead.
 */
async function* watchObjectStates(
  context: WaitContext,
  { kind, namespace, name }: Target,
  signal: AbortSignal,
  hadReachedServer: boolean,
): AsyncGenerator<AnyObject | undefined> {
  const { api } = context;
  let hasReachedServer = hadReachedServer;
  const fieldSelector = `metadata.name=${name}`;
  // An object's own version can be older than the server's history, but a list's version is current.
  let isVersionTooOld = false;
  do {
    try {
      const list = isVersionTooOld ? await readAnyList(api, kind, namespace, { fieldSelector }, signal) : undefined;
      const object = list ? list.items[0] : await findObject(api, resourcePath(kind, namespace, name), signal);
      hasReachedServer = true;
      yield object;
      if (signal.aborted) return;
      // If the object does not exist, watch without a resourceVersion. Such a watch starts with the current state, so
      // it cannot miss an object that was created since the read above.
      const resourceVersion = list?.resourceVersion ?? object?.metadata?.resourceVersion;
      const request = {
        method: "GET",
        path: resourcePath(kind, namespace),
        query: query({ fieldSelector, resourceVersion }),
      } as const;
      for await (const event of watchEvents(api, request, signal))
        if (event.type !== "BOOKMARK") yield event.type === "DELETED" ? undefined : anyObject(event.object);
      // The server closed the watch, so read the object again and start a new watch.
    } catch (error) {
      const isApiError = error instanceof StatusError;
      if (signal.aborted && !isApiError) return;
      if (isApiError ? error.code < 500 && error.code !== 410 : !hasReachedServer) throw error;
      if (isApiError && error.code === 410 && !isVersionTooOld) isVersionTooOld = true;
      else await sleep(context.clock, 1000, signal);
    }
  } while (!signal.aborted);
}

/**
 * Waits until the object with this UID is gone. An empty `uid` matches any object with the target's name. Throws after
 * `timeoutMs`.
 */
export async function waitForDeletion(
  context: WaitContext,
  target: Target,
  uid: string,
  timeoutMs: number,
): Promise<void> {
  const isGone = (object: AnyObject | undefined) =>
    object === undefined || (uid !== "" && object.metadata?.uid !== uid);
  if (!(await waitForObject(context, target, timeoutMs, isGone)))
    throw new Error(`timed out waiting for the condition on ${target.kind.plural}/${target.name}`);
}
