/** What the routes of forks and drills share. */
import type { Authorizer } from "../../api/authorization.ts";
import type { Identity } from "../../api/core.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";

/** An empty line keeps proxies from closing a silent stream, and reveals a client that has gone. */
const keepAliveMs = 5000;

export function requireAdministrator(authorizer: Authorizer, identity: Identity, action: string): void {
  if (authorizer.decide({ identity, verb: "create", group: "wherry", resource: "backups" }).allowed) return;
  throw new StatusError(
    403,
    "Forbidden",
    `only cluster administrators can ${action}, because a fork has the original's data and Secrets, and "${identity.name}" may not create backups.wherry`,
  );
}

/** Responds with the events of `run` as lines of JSON. Its signal is aborted if the client disconnects. */
export function eventStream<Event>(
  request: Request,
  clock: Clock,
  stopSignal: AbortSignal,
  run: (send: (event: Event) => void, signal: AbortSignal) => Promise<void>,
): Response {
  const ended = childAbortController(stopSignal);
  request.signal.addEventListener("abort", () => ended.abort());
  let isCancelled = false;
  const stream = new ReadableStream<Uint8Array>({
    start(controller) {
      const write = (line: string) => isCancelled || controller.enqueue(new TextEncoder().encode(`${line}\n`));
      void (async () => {
        for (; !ended.signal.aborted; await sleep(clock, keepAliveMs, ended.signal)) write("");
      })();
      void run((event) => write(JSON.stringify(event)), ended.signal).finally(() => {
        ended.abort();
        if (!isCancelled) controller.close();
        isCancelled = true;
      });
    },
    cancel() {
      isCancelled = true;
      ended.abort();
    },
  });
  return new Response(stream, { headers: { "content-type": "application/x-ndjson", "cache-control": "no-store" } });
}
