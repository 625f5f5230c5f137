/** Stores the rollbacks that deploys have promised, so that the leader can keep those of a server that has stopped. */
import { hash } from "node:crypto";
import * as z from "zod/mini";
import type { Client } from "../../../client/client.ts";
import { Informer, type InformerOptions } from "../../../client/informer.ts";
import { type Clock, sleep, type Timer } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type Secret, secretKind } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { tryParseJson } from "../../../lib/json/try_parse.ts";
import { KeptUser } from "../../../wherry_api/access/kept_rights.ts";

const namespace = "kube-system";
const type = "wherry.io/promised-rollback";
const renewMs = 5000;
const abandonedMs = 20_000;

const PromisedRollback = z.object({
  user: KeptUser,
  via: z.enum(["cli", "console", "git", "auto-update"]),
  id: z.object({ type: z.enum(["compose", "manifests"]), namespace: z.string(), name: z.string() }),
  release: z.int(),
  timeoutMs: z.number(),
});
export type PromisedRollback = z.infer<typeof PromisedRollback>;

export interface PromiseStore {
  /** It has the server's rights, and is used only for the promises' Secrets. */
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  /** Aborted when this server stops following trials. Their promises then stay. */
  readonly signal: AbortSignal;
}

/** Resolves when the promise is stored. It is then renewed until `ended` is aborted, and deleted. */
export async function holdPromise(store: PromiseStore, promise: PromisedRollback, ended: AbortSignal): Promise<void> {
  const { client, clock, log, signal } = store;
  const { id, release, user } = promise;
  const key = hash("sha256", [id.type, id.namespace, id.name, release, user.name].join("/"), "hex");
  const metadata = { namespace, name: `wherry-rollback-${key.slice(0, 32)}` };
  const write = async () => {
    const data = { promise: Buffer.from(JSON.stringify(promise)).toBase64(), renewed: btoa(`${clock.now()}`) };
    const renewed = await client
      .patch(secretKind, metadata, "application/merge-patch+json", { data })
      .catch(ignoreNotFound);
    if (renewed === undefined) await client.create(secretKind, { metadata, type, data });
  };
  const logFailure = (error: unknown) =>
    log.debug("cannot update a promised rollback", { ...id, error: describeError(error) });
  await write().catch(logFailure);
  void (async () => {
    for (await sleep(clock, renewMs, ended); !ended.aborted; await sleep(clock, renewMs, ended))
      await write().catch(logFailure);
    if (!signal.aborted) await client.delete(secretKind, metadata).catch(logFailure);
  })();
}

/** Calls `resume` for each promise that nobody renews, until `signal` is aborted. `resume` must hold it. */
export async function watchAbandonedPromises(
  options: InformerOptions,
  resume: (promise: PromisedRollback) => void,
  signal: AbortSignal,
): Promise<void> {
  const secrets = new Informer(secretKind, { ...options, select: { namespace, fieldSelector: `type=${type}` } });
  const timers = new Map<string, Timer>();
  const forget = ({ metadata }: Observed<Secret>) => {
    timers.get(metadata.name)?.cancel();
    timers.delete(metadata.name);
  };
  const restartTimer = (secret: Observed<Secret>) => {
    forget(secret);
    const { data } = PromisedRollback.safeParse(
      tryParseJson(Buffer.from(secret.data?.promise ?? "", "base64").toString()),
    );
    if (data)
      timers.set(
        secret.metadata.name,
        options.clock.schedule(abandonedMs, () => resume(data)),
      );
  };
  secrets.on({ add: restartTimer, update: restartTimer, delete: forget });
  await secrets.run(signal);
  for (const timer of timers.values()) timer.cancel();
}
