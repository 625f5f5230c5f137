/** Creates and deletes forks through the API. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { readLines } from "../../../client/rest/watch.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { isFork } from "../../../wherry_api/storage/fork.ts";
import { type CreatedFork, type ForkEvent, type ForkRequest, forksPath } from "../../../wherry_api/storage/fork_api.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { deleteObject } from "../../model/api/objects.ts";
import { waitForObject } from "../../model/api/wait.ts";

const deleteTimeoutMs = 120_000;

/** The server has refused the fork, or has given up on it. */
export class ForkFailed extends DeployError {}

/** The connection ended before the fork was complete. */
export class ForkInterrupted extends DeployError {}

/** Resolves when the fork is complete. Aborting `signal` deletes an unfinished fork, and a rehearsal's at any time. */
export async function requestFork(
  api: RestClient,
  request: ForkRequest,
  onEvent: (event: ForkEvent) => void | Promise<void>,
  signal: AbortSignal,
): Promise<CreatedFork> {
  const stream = await api.stream({ method: "POST", path: forksPath, body: request }, signal);
  const lines = readLines(stream)[Symbol.asyncIterator]();
  const nextLine = () =>
    lines.next().then(
      ({ done, value }) => (done ? undefined : String(value)),
      () => undefined,
    );
  for (let line = await nextLine(); line !== undefined; line = await nextLine()) {
    if (line === "") continue;
    const event: ForkEvent = JSON.parse(line);
    if (event.type === "error") throw new ForkFailed(event.text);
    await onEvent(event);
    if (event.type !== "created") continue;
    // Reading on keeps the connection open, and with it a rehearsal's fork.
    void (async () => {
      while ((await nextLine()) !== undefined);
    })();
    return event.fork;
  }
  signal.throwIfAborted();
  throw new ForkInterrupted(
    `the connection to the server was lost. The original is unchanged, and the unfinished fork ${request.name} is deleted within about a minute. Then try again`,
  );
}

/** Deletes a fork with its data, and waits until it is gone. With `uid`, any other namespace counts as gone. */
export async function deleteFork(context: Omit<DeployContext, "report">, name: string, uid?: string): Promise<void> {
  const found = await findObject(context.api, resourcePath(namespaceKind, undefined, name));
  if (uid !== undefined && found?.metadata?.uid !== uid) return;
  if (found === undefined) throw new DeployError(`there is no fork named ${name}: see wherry fork list`);
  if (!isFork(found)) throw new DeployError(`the namespace ${name} is not a fork, so nothing was deleted`);
  const target = { kind: namespaceKind, namespace: undefined, name };
  if (found.metadata?.deletionTimestamp === undefined)
    await deleteObject(context.api, target, { uid: found.metadata?.uid }).catch(
      (error: unknown) => isNotFound(error) || Promise.reject(error),
    );
  if (!(await waitForObject(context, target, deleteTimeoutMs, (now) => now?.metadata?.uid !== found.metadata?.uid)))
    throw new DeployError(
      `the fork ${name} is still being deleted after ${deleteTimeoutMs / 1000} s. To see what is left: wherry describe namespace ${name}`,
    );
}
