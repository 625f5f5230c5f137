/** Runs automatic updates on the leader. Their code is loaded when an app first has them. */
import { Informer } from "../../client/informer.ts";
import { sleep } from "../../env/clock.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { updatesAnnotation } from "../../wherry_api/deploy/updates.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { IdentityClientFactory } from "../api/identity_client.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { ServerEnv } from "../server_env.ts";

const pollMs = 5000;
/** After a reboot, the apps start first. */
const startDelayMs = 30_000;

export function startAutomaticUpdates(
  api: ApiServer,
  { store }: Datastore,
  clientAs: IdentityClientFactory,
  { clock, random, ...env }: ServerEnv,
  lifecycle: Lifecycle,
  /** Resolves when any restore of this cluster has finished. */
  backupsUnblocked: Promise<void>,
): void {
  const log = env.log.with({ area: "updates" });
  const run = async (_term: number, signal: AbortSignal) => {
    await sleep(clock, startDelayMs, signal);
    const namespaces = new Informer(namespaceKind, { client: api.admin, clock, random, log });
    const poll = async () => {
      for (; !signal.aborted; await sleep(clock, pollMs, signal)) {
        const marked = namespaces
          .list()
          .filter(({ metadata }) => metadata.annotations?.[updatesAnnotation] && !metadata.deletionTimestamp);
        if (marked.length === 0) continue;
        const { updateNextApp } = await import("./next_update.ts");
        await updateNextApp({ clientAs, clock, log, signal, authorizer: api.core.authorizer }, marked);
      }
    };
    if (!signal.aborted) await Promise.all([namespaces.run(signal), poll()]);
  };
  lifecycle.trackTask(
    "automatic updates",
    backupsUnblocked.then(() => runWhileLeader(store, lifecycle.stopSignal, run)),
  );
}
