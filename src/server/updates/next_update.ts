/** Chooses the app whose update is due, and gives that update the rights of an editor of the app. */

import type { Authorizer } from "../../api/authorization.ts";
import { withEventLoopYield } from "../../apps/deploy/route/event_loop.ts";
import type { DeployEvent } from "../../apps/model/api/context.ts";
import { updateApp } from "../../apps/updates/update_app.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { nextScheduledTime } from "../../control/workloads/cron_job/schedule_times.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { parseSchedule } from "../../kinds/batch/cron_schedule.ts";
import { isAlreadyExists } from "../../kinds/meta/status_error.ts";
import { roleBindingKind } from "../../kinds/rbac/role_binding.ts";
import { type AppUpdates, type UpdatedNamespace, updatesOf } from "../../wherry_api/deploy/updates.ts";
import type { IdentityClientFactory } from "../api/identity_client.ts";
import { componentIdentity } from "../api/in_process_transport.ts";

export interface UpdaterOptions {
  readonly clientAs: IdentityClientFactory;
  readonly authorizer: Authorizer;
  readonly clock: Clock;
  readonly log: Log;
  /** Aborted when this server stops leading. */
  readonly signal: AbortSignal;
}

const bindingName = "wherry-auto-update";
const retryMs = 60_000;

function dueAtMs({ schedule = "", dueAfter = "", running }: AppUpdates, clock: Clock): number {
  if (running !== undefined) return 0;
  const parsed = parseSchedule(schedule);
  if (typeof parsed === "string") return Number.POSITIVE_INFINITY;
  const afterMs = Date.parse(dueAfter);
  // A clock that was far ahead must not stop the updates.
  if (!(afterMs < clock.now() + 86_400_000)) return clock.now();
  return (
    nextScheduledTime(parsed.times, afterMs, parsed.timeZone ?? clock.timeZone ?? "UTC") ?? Number.POSITIVE_INFINITY
  );
}

/** Updates the app that has waited longest, if any is due. Never throws. */
export async function updateNextApp(options: UpdaterOptions, namespaces: readonly UpdatedNamespace[]): Promise<void> {
  const { clientAs, authorizer, clock, log, signal } = options;
  const queue = namespaces.flatMap(updatesOf).map((entry) => ({ ...entry, atMs: dueAtMs(entry, clock) }));
  const [next] = queue.filter(({ atMs }) => atMs <= clock.now()).sort((a, b) => a.atMs - b.atMs);
  if (next === undefined) return;
  const id = { type: "compose", namespace: next.namespace, name: next.app } as const;
  const forkApi = clientAs(componentIdentity("system:wherry", "system:masters"), { signal });
  // No credential authenticates as this user.
  const identity = { name: `system:wherry:auto-update:${id.namespace}`, groups: ["system:authenticated"] };
  const admit = async (namespace: string) => {
    const apiGroup = roleBindingKind.group;
    const body = {
      apiVersion: roleBindingKind.apiVersion,
      kind: roleBindingKind.kind,
      metadata: { name: bindingName },
      roleRef: { apiGroup, kind: "ClusterRole", name: "edit" },
      subjects: [{ apiGroup, kind: "User", name: identity.name }],
    };
    await forkApi
      .json({ method: "POST", path: resourcePath(roleBindingKind, namespace), body })
      .catch((error: unknown) => isAlreadyExists(error) || Promise.reject(error));
    const permission = { identity, namespace, verb: "create", group: "", resource: "pods" };
    for (let tries = 0; !authorizer.decide(permission).allowed; await sleep(clock, 100, signal))
      if (++tries > 100) throw new Error(`the RoleBinding ${bindingName} does not make it an editor of ${namespace}`);
  };
  const api = withEventLoopYield(clientAs(identity, { userAgent: bindingName, signal }), clock, signal);
  const report = (event: DeployEvent) => {
    if (event.type === "object" || (event.type === "progress" && event.isOutput)) return;
    log[event.type === "progress" ? "debug" : "info"]("an automatic update reports", { ...id, text: event.text });
  };
  const context = { api, clock, signal, manager: bindingName, report, unattended: { forkApi, admit } };
  try {
    const result = await updateApp(context, id);
    if (result !== "unchanged" && result !== "idle") log.info("an automatic update has ended", { ...id, result });
  } catch (error) {
    if (!signal.aborted)
      log.warn("an automatic update was interrupted; retrying", { ...id, error: describeError(error) });
    await sleep(clock, retryMs, signal);
  }
  // If this fails, the next update of the namespace deletes it.
  const path = resourcePath(roleBindingKind, id.namespace, bindingName);
  await forkApi.json({ method: "DELETE", path }).catch(() => undefined);
}
