/** The leader's loop that gives older data the app's current password. See apps/model/passwords/DESIGN.md. */
import type { Client } from "../../../client/client.ts";
import { Informer } from "../../../client/informer.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import { type Secret, secretKind } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type DatabaseTarget, databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import { ChangedAccounts, passwordHistoryLabel } from "../../../wherry_api/deploy/database_logins.ts";
import { historyIn } from "../../model/passwords/history.ts";
import { generatedValuesLabel } from "../../model/record/secret_names.ts";

interface Options {
  readonly client: Client;
  readonly api: RestClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** The app's services wait for the database, and must not get far ahead of its passwords. */
const earlyRetryMs = 500;
const earlyAttempts = 120;
const lateRetryMs = 30_000;

/** Resolves when `signal` is aborted. Pods are watched only once an app has changed a password. */
export async function followPasswords(options: Options, signal: AbortSignal): Promise<void> {
  const secrets = new Informer(secretKind, { ...options, select: { labelSelector: passwordHistoryLabel } });
  const pods = new Informer(podKind, { ...options, select: { labelSelector: composeProjectLabel } });
  /** The containers that are being checked or have been, by ID. Each is aborted when its container has gone. */
  const seen = new Map<string, { readonly namespace: string; readonly gone: AbortController }>();
  let watchingPods: Promise<void> | undefined;

  const look = ({ metadata: { namespace = "" } }: Observed<Pod | Secret>) => {
    const running = new Map(secrets.list(namespace).flatMap((secret) => containersOf(secret, pods.list(namespace))));
    for (const [id, one] of seen)
      if (one.namespace === namespace && !running.has(id)) {
        one.gone.abort();
        seen.delete(id);
      }
    for (const [id, target] of running) {
      if (seen.has(id)) continue;
      const gone = new AbortController();
      seen.set(id, { namespace, gone });
      void setAccounts(options, target, AbortSignal.any([signal, gone.signal]));
    }
  };
  const onSecret = (secret: Observed<Secret>) => {
    watchingPods ??= pods.run(signal);
    look(secret);
  };
  secrets.on({ add: onSecret, update: onSecret, delete: look });
  pods.on({ add: look, update: look, delete: look });
  await secrets.run(signal);
  await watchingPods;
}

/** Returns the running containers of the databases in the Secret's history, by ID. */
function containersOf(secret: Observed<Secret>, pods: readonly Observed<Pod>[]): [string, DatabaseTarget][] {
  const { namespace = "", labels } = secret.metadata;
  const app = labels?.[generatedValuesLabel] ?? "";
  const services = historyIn(secret).flatMap(({ accounts }) => accounts.map(({ service }) => service));
  return pods
    .filter(({ metadata }) => metadata.labels?.[composeProjectLabel] === app && !metadata.deletionTimestamp)
    .flatMap(({ status }) => status.containerStatuses ?? [])
    .filter(({ name, state }) => services.includes(name) && state?.running !== undefined)
    .map(({ name: service, containerID = "" }) => [containerID, { namespace, app, service }]);
}

/** Tries until the database answers, which a recovery can delay for long. Never throws. */
async function setAccounts({ api, clock, log }: Options, target: DatabaseTarget, signal: AbortSignal): Promise<void> {
  for (let attempt = 1; !signal.aborted; attempt++)
    try {
      const request = databaseRequest("password", target, { goal: "variables" });
      const { users } = ChangedAccounts.parse(await api.json(request, signal));
      if (users.length > 0) log.info("gave a database the app's current password", { ...target, users: users.join() });
      return;
    } catch (error) {
      if (attempt === earlyAttempts)
        log.warn("cannot check the password of a database; retrying", { ...target, error: describeError(error) });
      await sleep(clock, attempt < earlyAttempts ? earlyRetryMs : lateRetryMs, signal);
    }
}
