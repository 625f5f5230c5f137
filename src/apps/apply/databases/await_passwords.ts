/** Waits until restored data accepts its app's passwords. See apps/model/passwords/DESIGN.md. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type DatabaseTarget, databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import { readHistory } from "../../model/passwords/history.ts";
import { ignoreForbiddenOrNotFound, listRecords } from "../../model/record/store.ts";

interface Context {
  readonly api: RestClient;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}

const retryMs = 500;

/** Returns a problem for each database with a history that is not stopped, and has not got its passwords in time. */
export async function awaitPasswords(context: Context, namespace: string, timeoutMs: number): Promise<string[]> {
  const deadlineMs = context.clock.monotonicMs() + timeoutMs;
  const problems: string[] = [];
  for (const target of await findDatabases(context.api, namespace)) {
    const cause = await setAccounts(context, target, deadlineMs);
    if (cause !== undefined)
      problems.push(
        `${target.app} may be unable to log in to ${target.service}, whose password is not set yet: ${cause}`,
      );
  }
  return problems;
}

async function findDatabases(api: RestClient, namespace: string): Promise<DatabaseTarget[]> {
  const found: DatabaseTarget[] = [];
  for (const { id, services } of await listRecords(api, namespace)) {
    const history = await readHistory(api, { namespace, name: id.name }).catch(ignoreForbiddenOrNotFound);
    const accounts = (history ?? []).flatMap((entry) => entry.accounts);
    for (const { name: service, workload } of services) {
      if (!accounts.some((one) => one.service === service)) continue;
      const deployment = await findObject(api, resourcePath(deploymentKind, namespace, workload));
      if (fieldOf(deployment, "spec", "replicas")) found.push({ namespace, app: id.name, service });
    }
  }
  return found;
}

/** Returns the last error if the time is up. */
async function setAccounts({ api, clock, signal }: Context, target: DatabaseTarget, deadlineMs: number) {
  for (;;)
    try {
      await api.json(databaseRequest("password", target, { goal: "variables" }), signal);
      return undefined;
    } catch (error) {
      signal?.throwIfAborted();
      if (isForbidden(error) || clock.monotonicMs() >= deadlineMs) return describeError(error);
      await sleep(clock, retryMs, signal);
    }
}
