/** Gives a record to a source's deployment that an earlier release has applied. Nothing is restarted. */
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { objectName } from "../../compose/names.ts";
import type { Bundle } from "../bundle.ts";
import type { DeployContext } from "../context.ts";
import { keyOf } from "../manifest.ts";
import { planDeploy } from "../plan/deploy.ts";
import type { LiveObject, Observed, PlanOptions } from "../plan/plan.ts";
import { missingMembership } from "./membership.ts";
import { observe } from "./observe.ts";
import type { DeploymentId, DeploymentRecord, Owner } from "./record.ts";
import { readRecord, undefinedIfHidden, writeRecord } from "./store.ts";
import { isTopWorkload, projectOf, targetKey } from "./workloads.ts";

type Writer = Pick<DeployContext, "api" | "manager">;

/** For a bundle that is already applied. It changes nothing but the record, and the objects' membership. */
export async function recordApplied(writer: Writer, bundle: Bundle, options: PlanOptions): Promise<void> {
  const observed = await observe(writer.api, bundle, options);
  const plan = planDeploy(observed, bundle, options);
  // An earlier release left generated variables empty. If they were recorded as set, they would never be generated.
  const isWhatRuns = plan.hazards.length === 0 && Object.keys(bundle.generated ?? {}).length === 0;
  await store(writer, observed, isWhatRuns ? plan.record : observed.record);
}

/** The project that all of the workloads belong to. Its exact name is `expected`, if that fits their label. */
export function runningProject(objects: readonly LiveObject[], expected: string | undefined): string | undefined {
  const [label, ...others] = objects.filter(isTopWorkload).map(projectOf);
  if (others.some((one) => one !== label)) return undefined;
  return expected !== undefined && objectName(expected) === label ? expected : label;
}

/** Without the files: the record is derived from the objects in `previous`. An existing record is left alone. */
export async function recordRunning(
  writer: Writer,
  id: DeploymentId,
  owner: Owner,
  previous: PlanOptions["previous"],
): Promise<void> {
  if ((await readRecord(writer.api, id)) !== undefined) return;
  const { type, name, namespace } = id;
  const names = type === "compose" ? { project: objectName(name), projectName: name } : { name };
  const bundle = { ...names, namespace, owner, manifests: [], services: [], declared: [], notes: [] };
  const observed = await observe(writer.api, bundle, { previous });
  await store(writer, observed, observed.record);
}

async function store({ api, manager }: Writer, { objects }: Observed, record: DeploymentRecord | undefined) {
  if (record === undefined) return;
  const keys = new Set(record.objects.map(keyOf));
  for (const live of objects.filter((one) => keys.has(targetKey(one)))) {
    const annotations = missingMembership(record.id, live, live.object);
    if (annotations === undefined) continue;
    await api
      .json({
        method: "PATCH",
        path: resourcePath(live.kind, live.namespace, live.name),
        query: query({ fieldManager: manager }),
        contentType: "application/merge-patch+json",
        body: { metadata: { uid: live.object.metadata?.uid, annotations } },
      })
      .catch(undefinedIfHidden);
  }
  await writeRecord(api, record);
}
