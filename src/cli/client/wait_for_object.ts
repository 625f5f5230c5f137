import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../client/rest/object.ts";
import { watchEvents } from "../../client/rest/watch.ts";
import { sleep } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import type { SelectedObject } from "../objects/selection.ts";

/**
 * Calls `seen` with the current object (undefined if it does not exist) and after each change, until `seen` returns
 * true. Resolves to false if `timeoutMs` passes first; Infinity disables the timeout. Rejects if `seen` throws.
 */
export async function waitForObject(
  cli: Cli,
  target: SelectedObject,
  timeoutMs: number,
  seen: (object: AnyObject | undefined) => boolean | Promise<boolean>,
): Promise<boolean> {
  const ending = new AbortController();
  const { signal } = ending;
  const timer = Number.isFinite(timeoutMs) ? cli.env.clock.schedule(timeoutMs, () => ending.abort()) : undefined;
  try {
    for await (const object of statesOf(cli, target, signal)) if (await seen(object)) return true;
    return false;
  } finally {
    timer?.cancel();
    ending.abort();
  }
}

/**
 * Ends with `signal`. A server that was reached once may go away and come back, as when it is restarted or another one takes over: it is
 * asked again each second.
 */
async function* statesOf(
  cli: Cli,
  { kind, namespace, name }: SelectedObject,
  signal: AbortSignal,
): AsyncGenerator<AnyObject | undefined> {
  const { api } = await cli.session();
  let reached = false;
  do {
    try {
      const object = await findObject(api, resourcePath(kind, namespace, name), signal);
      reached = true;
      yield object;
      if (signal.aborted) return;
      // Of what is not there yet, a watch without a version begins with what has come meanwhile.
      const resourceVersion = object?.metadata?.resourceVersion;
      const request = {
        method: "GET",
        path: resourcePath(kind, namespace),
        query: query({ fieldSelector: `metadata.name=${name}`, resourceVersion }),
      } as const;
      for await (const event of watchEvents(api, request, signal))
        if (event.type !== "BOOKMARK") yield event.type === "DELETED" ? undefined : anyObject(event.object);
      // The server ended the watch: see what happened meanwhile, and watch again.
    } catch (error) {
      const refused = error instanceof StatusError;
      if (signal.aborted && !refused) return;
      if (refused ? error.code < 500 && error.code !== 410 : !reached) throw error;
      if (!refused || error.code !== 410) await sleep(cli.env.clock, 1000, signal);
    }
  } while (!signal.aborted);
}

/** Resolves when that very object (not one of the same name) is gone. Rejects after `timeoutMs`. */
export async function waitForDeletion(cli: Cli, target: SelectedObject, uid: string, timeoutMs: number): Promise<void> {
  const isGone = (object: AnyObject | undefined) =>
    object === undefined || (uid !== "" && object.metadata?.uid !== uid);
  if (!(await waitForObject(cli, target, timeoutMs, isGone)))
    throw new Error(`timed out waiting for the condition on ${target.kind.plural}/${target.name}`);
}
