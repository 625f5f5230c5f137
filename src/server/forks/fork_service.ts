/** Serves the route that creates a fork, with the caller's rights. */

import { z } from "zod";
import type { Authorizer } from "../../api/authorization.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { describeForkError, NoRoomForFork } from "../../data/forks/context.ts";
import { createFork, removeFork } from "../../data/forks/create.ts";
import { keepForkAlive, leaseMs } from "../../data/forks/lease.ts";
import type { Env } from "../../env/env.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { worded } from "../../wherry_api/deploy/wording.ts";
import { type ForkEvent, ForkRequest } from "../../wherry_api/storage/fork_api.ts";
import type { Caller, CallerRoute } from "../api/caller_routes.ts";
import { Destinations } from "../console/data/destinations.ts";
import { forkContext } from "./context.ts";
import { eventStream, requireAdministrator } from "./event_stream.ts";

export function forkService(env: Env, authorizer: Authorizer, stopSignal: AbortSignal): CallerRoute["handle"] {
  const destinations = new Destinations(env);

  async function run(
    { api, identity }: Caller,
    request: ForkRequest,
    send: (event: ForkEvent) => void,
    signal: AbortSignal,
  ) {
    const context = forkContext(api, env, signal, destinations);
    const { name, namespace, purpose } = request;
    const isHeldByClient = purpose === "rehearsal";
    let uid: string | undefined;
    try {
      const fork = await createFork(context, isHeldByClient ? { ...request, ttlMs: leaseMs } : request, (event) => {
        if (event.type === "started") uid = event.uid;
        send(event);
      });
      env.log.info("created a fork", { area: "forks", name, origin: namespace, purpose, user: identity.name });
      send({ type: "created", fork });
    } catch (error) {
      const outcome = uid === undefined ? "" : ". The unfinished fork is deleted, and the original is unchanged";
      const { text, consoleText } = worded`${describeForkError(error, purpose)}${outcome}`;
      // A server that stops cannot delete the fork, and its client says what happens then.
      if (!signal.aborted)
        send({
          type: "error",
          text,
          ...(consoleText !== text && { consoleText }),
          isNoRoom: error instanceof NoRoomForFork,
        });
      return;
    }
    if (!isHeldByClient) return;
    await keepForkAlive(context, { name, uid }, signal).catch(() => undefined);
    await removeFork(context, { name, uid });
  }

  return async (request, caller) => {
    requireAdministrator(authorizer, caller.identity, "fork");
    if (request.method !== "POST") throw new StatusError(405, "MethodNotAllowed", "use POST to create a fork");
    const body = await readJson(request, z.unknown().pipe(ForkRequest));
    return eventStream<ForkEvent>(request, env.clock, stopSignal, (send, signal) => run(caller, body, send, signal));
  };
}
