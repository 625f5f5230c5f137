import { rfc3339 } from "../../../env/clock.ts";
import { disruptionTargetCondition } from "../../../kinds/core/pod/disruption_target.ts";
import { Pod } from "../../../kinds/core/pod.ts";
import { checkMessage } from "../../../kinds/machinery/check.ts";
import { badRequest, conflict, isConflict, StatusError } from "../../../kinds/meta/status_error.ts";
import { budgetSelectsPod, syncFailureMessage, withDisruptionAllowed } from "../../../kinds/policy/disruption.ts";
import {
  PodDisruptionBudget,
  type PodDisruptionBudgetStatus,
  podDisruptionBudgetKind,
} from "../../../kinds/policy/pod_disruption_budget.ts";
import { isRecord } from "../../../lib/record.ts";
import type { CoreRequest, CoreResponse } from "../../core.ts";
import { draftOf, type StoredObject } from "../object.ts";
import type { Registry, RequestScope } from "../registry.ts";
import { admitSubresource } from "../verbs/admit.ts";
import { type DeleteRequest, deleteObject, parseDeleteOptions } from "../verbs/delete.ts";
import { getObject, listObjects } from "../verbs/read.ts";
import { successStatus } from "../verbs/success.ts";
import { updateObject } from "../verbs/update.ts";

const evictionKind = { group: "policy", version: "v1", kind: "Eviction" };
/** The maximum number of attempts if the pod keeps changing between the check and the deletion. */
const maxAttempts = 20;
/**
 * The size limit of a budget's status.disruptedPods, which lists the evictions that the disruption controller has not
 * yet seen. Beyond this limit, the controller is assumed to be broken, and evictions are rejected.
 */
const maxDisruptedPods = 2000;

/**
 * Handles POST pods/NAME/eviction, which deletes the pod if its PodDisruptionBudget allows it. Guarantees:
 * - The budget's disruptionsAllowed is decremented with a compare-and-swap before the pod is deleted, so concurrent
 * evictions cannot exceed the budget. If the server crashes before the deletion, the disruption controller undoes the
 * decrement within two minutes.
 * - The pod gets the DisruptionTarget condition before it is deleted.
 *
 * Throws 429 TooManyRequests if the client should retry later.
 */
export async function evictPod(registry: Registry, scope: RequestScope, request: CoreRequest): Promise<CoreResponse> {
  const { body, query } = request;
  if (!isRecord(body)) throw badRequest("the body must be an Eviction");
  const name = request.name ?? "";
  const { metadata, deleteOptions } = body;
  if (!isRecord(metadata) || metadata.name !== name)
    throw badRequest("name in URL does not match name in Eviction object");
  const options = isRecord(deleteOptions) ? { ...deleteOptions, kind: undefined } : deleteOptions;
  const deleteRequest = parseDeleteOptions(options, query);
  const warnings: string[] = [];
  await admitSubresource(
    registry,
    scope,
    { ...request, dryRun: deleteRequest.dryRun },
    "CREATE",
    evictionKind,
    warnings,
  );
  for (let attempt = 1; ; attempt++) {
    const pod = await getObject(registry, scope, name, {});
    const isBudgetDecremented =
      !isExemptFromBudgets(pod) && (await decrementBudget(registry, scope, pod, deleteRequest));
    // If the budget was not decremented, for example because the pod is not ready, add a resourceVersion precondition.
    // Without it, a pod that became ready after the check would be evicted without counting against the budget.
    const { resourceVersion = isBudgetDecremented ? undefined : pod.metadata.resourceVersion } = deleteRequest;
    try {
      await markAndDelete(registry, scope, name, { ...deleteRequest, resourceVersion });
      return { code: 201, object: successStatus(undefined, 201), warnings };
    } catch (error) {
      const shouldRetry =
        isConflict(error) &&
        !isBudgetDecremented &&
        deleteRequest.resourceVersion === undefined &&
        attempt < maxAttempts;
      if (!shouldRetry) throw error;
      // Before retrying, check the client's preconditions again. For example, a UID precondition fails here if the pod
      // was replaced by another pod with the same name.
      checkPreconditions(await getObject(registry, scope, name, {}), deleteRequest);
    }
  }
}

/** Pending, terminating and terminated pods can be evicted regardless of budgets. */
function isExemptFromBudgets(pod: StoredObject): boolean {
  const { phase = "Pending" } = podOf(pod).status ?? {};
  return pod.metadata.deletionTimestamp !== undefined || ["Pending", "Succeeded", "Failed"].includes(phase);
}

/**
 * Decrements the pod's budget. Returns true if it was decremented, and false if the eviction does not count against a
 * budget. Throws if the eviction is not allowed.
 */
async function decrementBudget(
  registry: Registry,
  { namespace, identity }: RequestScope,
  pod: StoredObject,
  deleteRequest: DeleteRequest,
): Promise<boolean> {
  const scope: RequestScope = { kind: podDisruptionBudgetKind, namespace, identity };
  const { items } = await listObjects(registry, scope, {});
  const [storedBudget, ...otherBudgets] = items.filter((each) => budgetSelectsPod(budgetOf(each), pod));
  if (storedBudget === undefined) return false;
  if (otherBudgets.length > 0)
    throw new StatusError(
      500,
      "",
      "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
    );
  const ready = podOf(pod).status?.conditions?.find(({ type }) => type === "Ready")?.status === "True";
  const { spec, status } = budgetOf(storedBudget);
  const hasEnoughHealthy = status.desiredHealthy > 0 && status.currentHealthy >= status.desiredHealthy;
  if (!ready && (hasEnoughHealthy || spec.unhealthyPodEvictionPolicy === "AlwaysAllow")) return false;
  await updateObject(registry, scope, {
    name: storedBudget.metadata.name,
    subresource: "status",
    dryRun: deleteRequest.dryRun,
    part: "status",
    skipsAdmission: true,
    warnings: [],
    desiredFrom: (old) => {
      checkBudgetAllowsEviction(old);
      checkPreconditions(pod, deleteRequest);
      const now = rfc3339(registry.clock.now());
      const before = budgetOf(old).status;
      const draft = draftOf(old);
      draft.status = withDisruptionAllowed(
        {
          ...before,
          disruptionsAllowed: before.disruptionsAllowed - 1,
          disruptedPods: { ...before.disruptedPods, [pod.metadata.name]: now },
        },
        now,
      );
      delete draft.metadata.resourceVersion;
      return draft;
    },
  });
  return true;
}

function checkBudgetAllowsEviction(object: StoredObject): void {
  const { name, generation = 0 } = object.metadata;
  const { status } = budgetOf(object);
  const { disruptionsAllowed, disruptedPods = {}, desiredHealthy, currentHealthy } = status;
  if (Number(status.observedGeneration ?? 0) < Number(generation))
    throw tooManyRequests(`The disruption budget ${name} is still being processed by the server.`, 10);
  if (Object.keys(disruptedPods).length > maxDisruptedPods)
    throw new StatusError(
      403,
      "Forbidden",
      `poddisruptionbudget.policy "${name}" is forbidden: DisruptedPods map too big - too many evictions not confirmed by PDB controller`,
      { name, group: "policy", kind: "poddisruptionbudget" },
    );
  if (disruptionsAllowed > 0) return;
  const failure = syncFailureMessage(status);
  throw tooManyRequests(
    failure === undefined
      ? `The disruption budget ${name} needs ${desiredHealthy} healthy pods and has ${currentHealthy} currently`
      : `The disruption budget ${name} does not allow evicting pods currently because it failed sync: ${failure}`,
  );
}

function tooManyRequests(message: string, retryAfterSeconds?: number): StatusError {
  return new StatusError(429, "TooManyRequests", "Cannot evict pod as it would violate the pod's disruption budget.", {
    causes: [{ reason: "DisruptionBudget", message }],
    ...(retryAfterSeconds === undefined ? {} : { retryAfterSeconds }),
  });
}

function checkPreconditions({ metadata }: StoredObject, { uid, resourceVersion }: DeleteRequest): void {
  const podResource = { group: "", plural: "Pod" };
  if (uid !== undefined && uid !== metadata.uid)
    throw conflict(
      podResource,
      metadata.name,
      `the UID in the precondition (${uid}) does not match the UID in record (${metadata.uid}). The object might have been deleted and then recreated`,
    );
  if (resourceVersion !== undefined && resourceVersion !== metadata.resourceVersion)
    throw conflict(
      podResource,
      metadata.name,
      `the ResourceVersion in the precondition (${resourceVersion}) does not match the ResourceVersion in record (${metadata.resourceVersion}). The object might have been modified`,
    );
}

/** Sets the pod's DisruptionTarget condition, then deletes the pod. */
async function markAndDelete(
  registry: Registry,
  scope: RequestScope,
  name: string,
  deleteRequest: DeleteRequest,
): Promise<void> {
  const { object } = await updateObject(registry, scope, {
    name,
    subresource: "status",
    dryRun: deleteRequest.dryRun,
    part: "status",
    skipsAdmission: true,
    warnings: [],
    desiredFrom: (old) => {
      checkPreconditions(old, deleteRequest);
      const draft = draftOf(old);
      const { status } = podOf(old);
      const now = rfc3339(registry.clock.now());
      const disruptionCondition = disruptionTargetCondition(
        status?.conditions,
        "EvictionByEvictionAPI",
        "Eviction API: evicting",
        now,
      );
      const others = (status?.conditions ?? []).filter(({ type }) => type !== disruptionCondition.type);
      draft.status = { ...status, conditions: [...others, disruptionCondition] };
      delete draft.metadata.resourceVersion;
      return draft;
    },
  });
  const resourceVersion = deleteRequest.resourceVersion === undefined ? undefined : object.metadata.resourceVersion;
  await deleteObject(registry, scope, name, { ...deleteRequest, resourceVersion }, /* skipsAdmission */ true);
}

function podOf(object: StoredObject): Pod {
  return checkMessage(Pod, object).object;
}

function budgetOf(object: StoredObject) {
  const { spec = {}, status } = checkMessage(PodDisruptionBudget, object).object;
  const emptyStatus: PodDisruptionBudgetStatus = {
    disruptionsAllowed: 0,
    currentHealthy: 0,
    desiredHealthy: 0,
    expectedPods: 0,
  };
  return { metadata: object.metadata, spec, status: status ?? emptyStatus };
}
