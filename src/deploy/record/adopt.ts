/** Gives a record to a source's deployment that an earlier release has applied. Nothing is restarted. */
import { query, resourcePath } from "../../client/rest/api_connection.ts";
import type { Bundle } from "../bundle.ts";
import type { DeployContext } from "../context.ts";
import { keyOf } from "../manifest.ts";
import { planDeploy } from "../plan/deploy.ts";
import type { Observed, PlanOptions } from "../plan/plan.ts";
import { missingMembership } from "./membership.ts";
import { observe } from "./observe.ts";
import type { DeploymentRecord } from "./record.ts";
import { undefinedIfHidden, writeRecord } from "./store.ts";
import { targetKey } from "./workloads.ts";

type Writer = Pick<DeployContext, "api" | "manager">;

/** For a bundle that is already applied. It changes nothing but the record, and the objects' membership. */
export async function recordApplied(writer: Writer, bundle: Bundle, options: PlanOptions): Promise<void> {
  const observed = await observe(writer.api, bundle, options);
  const plan = planDeploy(observed, bundle, options);
  await store(writer, observed, plan.hazards.length === 0 ? plan.record : observed.record);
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
