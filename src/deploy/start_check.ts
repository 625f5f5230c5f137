/** The check of `start`, `restart` and the console's Start, which have no files to plan from. */
import type { RestClient } from "../client/rest/api_connection.ts";
import { daemonSetKind } from "../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../kinds/apps/deployment.ts";
import { statefulSetKind } from "../kinds/apps/stateful_set.ts";
import { jobKind } from "../kinds/batch/job.ts";
import { HazardError } from "./context.ts";
import { startPatch } from "./execute/stopped.ts";
import { hazardText } from "./plan/hazard.ts";
import { startHazards, writesData, writesToHost } from "./plan/hazards/writer_start.ts";
import type { LiveObject } from "./plan/plan.ts";
import { LiveObjects } from "./record/live_objects.ts";
import { readRecord } from "./record/store.ts";

/** Rejects with HazardError if one of the stopped workloads would become a second writer. */
export async function checkStart(
  api: RestClient,
  { name, namespace }: { readonly name: string; readonly namespace: string },
  workloads: readonly LiveObject[],
  allow: readonly string[] = [],
): Promise<void> {
  const starting = workloads
    .map((one) => ({ ...one, object: { ...one.object, kind: one.kind.kind } }))
    .filter((one) => startPatch(one.object) !== undefined && writesData(one));
  if (starting.length === 0) return;
  const live = new LiveObjects(api);
  // A user who may not list all namespaces can still list this one.
  const scopes = starting.some(writesToHost) ? [namespace, undefined] : [namespace];
  const kinds = [deploymentKind, daemonSetKind, statefulSetKind, jobKind];
  const [record] = await Promise.all([
    readRecord(api, { type: "compose", name, namespace }),
    live.list(scopes.flatMap((scope) => kinds.map((kind) => ({ kind, namespace: scope })))),
  ]);
  const observed = { record, others: [], objects: live.objects, unreadable: live.unreadable };
  const open = startHazards(observed, starting).filter(({ id }) => !allow.includes(id));
  if (open.length > 0) throw new HazardError(`nothing was changed:\n  ${open.map(hazardText).join("\n  ")}`, open);
}
