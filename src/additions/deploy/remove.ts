/** Removes a Compose project or individual apps, for `compose down`, `delete -f` and the web console. */
import { objectName } from "../compose/names.ts";
import { type ApplyResult, approved, collectingErrors } from "./apply.ts";
import type { DeployContext } from "./context.ts";
import { type CheckedPlan, checkPlan } from "./dry_run.ts";
import { execute } from "./execute/execute.ts";
import { withLock } from "./execute/lock.ts";
import { deleteValues } from "./generated_values.ts";
import type { RemovalRequest } from "./plan/plan.ts";
import { planRemoval } from "./plan/removal.ts";
import type { Preview, PreviewOptions } from "./preview.ts";
import { observeRemoval } from "./record/observe.ts";
import type { RecordedMount } from "./record/record.ts";

export type RemovalOptions = Pick<PreviewOptions, "digest" | "graceSeconds">;

export async function previewRemoval(context: DeployContext, request: RemovalRequest): Promise<Preview> {
  return (await checkRemoval(context, request, {})).preview;
}

/** Performs the removal. Throws DeployError, and changes nothing, if the preview has problems. */
export async function applyRemoval(
  given: DeployContext,
  request: RemovalRequest,
  options: RemovalOptions = {},
): Promise<ApplyResult> {
  const { context, errors } = collectingErrors(given);
  const { namespace, project: name } = request;
  return withLock(context, name === undefined ? undefined : { namespace, name }, async (locked) => {
    const checked = approved(await checkRemoval(locked, request, options), options.digest);
    for (const text of checked.preview.notes) await context.report({ type: "note", text });
    const record = await execute(locked, checked, options);
    const isForgotten = request.forgets && !request.workloads && record === undefined && errors.length === 0;
    if (name !== undefined && isForgotten && !mayHaveData(checked)) await deleteValues(locked.api, { namespace, name });
    return { isOk: errors.length === 0, errors, preview: checked.preview, record };
  });
}

/**
 * Whether data may outlive the project, in a host directory or in the volume trash. If so, the generated variable
 * values are not deleted, because a database still needs its password.
 */
function mayHaveData({ observed: { record } }: CheckedPlan): boolean {
  // No deployment record means that an earlier removal deleted it and deliberately kept the generated values.
  if (record === undefined) return true;
  const isData = ({ backing }: RecordedMount) => backing.type !== "copy" && backing.type !== "none";
  const { objects, services } = record;
  return (
    objects.some(({ kind }) => kind === "PersistentVolumeClaim") || services.some(({ mounts }) => mounts.some(isData))
  );
}

async function checkRemoval(
  context: DeployContext,
  request: RemovalRequest,
  options: RemovalOptions,
): Promise<CheckedPlan> {
  const { namespace, allow } = request;
  const observed = await observeRemoval(context.api, request);
  const project = request.project && objectName(request.project);
  return checkPlan(
    context,
    { observed, plan: planRemoval(observed, request), namespace, project },
    { ...options, allow },
  );
}
