import { rfc3339 } from "../../../env/clock.ts";
import { bindingKind } from "../../../kinds/core/binding.ts";
import type { Container } from "../../../kinds/core/pod/container.ts";
import { Pod } from "../../../kinds/core/pod.ts";
import { checkMessage, checkObject, TypeMismatch } from "../../../kinds/machinery/check.ts";
import { badRequest, conflict, invalid } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import type { CoreRequest, CoreResponse } from "../../core.ts";
import { type ApiObject, draftOf, type StoredObject } from "../object.ts";
import type { Registry, RequestScope } from "../registry.ts";
import { admitSubresource } from "../verbs/admit.ts";
import { parseWriteOptions } from "../verbs/query.ts";
import { successStatus } from "../verbs/success.ts";
import { copyPreconditions, updateObject } from "../verbs/update.ts";

const bindingResource = { group: "", plural: "pods/binding" };

/** Assigns an unscheduled pod to a node. Handles POST to `pods/NAME/binding` and to the older `bindings` resource. */
export async function bindPod(registry: Registry, scope: RequestScope, request: CoreRequest): Promise<CoreResponse> {
  const options = parseWriteOptions(request.query, "CreateOptions", request.userAgent);
  const { object: binding } = checkObject(bindingKind, request.body);
  const name = request.name ?? binding.metadata?.name ?? "";
  const { name: node = "" } = binding.target;
  const errors = bindingKind.validate?.(binding, { nowMs: registry.clock.now() }) ?? [];
  if (errors.length > 0) throw invalid(bindingKind, name, errors);
  const admissionFields = { name, subresource: "binding", body: binding, dryRun: options.dryRun };
  await admitSubresource(registry, scope, admissionFields, "CREATE", bindingKind);
  await updateObject(registry, scope, {
    name,
    subresource: "binding",
    dryRun: options.dryRun,
    // "verbatim" stores the result of `desiredFrom` as it is, so both spec and status can change.
    part: "verbatim",
    skipsAdmission: true,
    warnings: [],
    desiredFrom: (old) => bindToNode(old, binding.metadata, node, rfc3339(registry.clock.now())),
  });
  return { code: 201, object: successStatus(undefined, 201), warnings: [] };
}

function bindToNode(
  old: StoredObject,
  bindingMetadata: ApiObject["metadata"] | undefined,
  node: string,
  now: string,
): ApiObject {
  const draft = draftOf(old);
  const { name, uid, deletionTimestamp } = old.metadata;
  if (bindingMetadata?.uid && bindingMetadata.uid !== uid)
    throw conflict(
      bindingResource,
      name,
      `Precondition failed: UID in precondition: ${bindingMetadata.uid}, UID in object meta: ${uid}`,
    );
  if (deletionTimestamp !== undefined)
    throw conflict(bindingResource, name, `pod ${name} is being deleted, cannot be assigned to a host`);
  const pod = checkMessage(Pod, draft).object;
  if (pod.spec === undefined) throw conflict(bindingResource, name, `pod ${name} has no spec`);
  if (pod.spec.nodeName)
    throw conflict(
      bindingResource,
      name,
      `pod ${name} is already assigned to node ${JSON.stringify(pod.spec.nodeName)}`,
    );
  const otherConditions = (pod.status?.conditions ?? []).filter(({ type }) => type !== "PodScheduled");
  draft.spec = { ...pod.spec, nodeName: node };
  const { nominatedNodeName, ...status } = pod.status ?? {};
  draft.status = {
    ...status,
    conditions: [...otherConditions, { type: "PodScheduled", status: "True", lastTransitionTime: now }],
  };
  if (bindingMetadata?.annotations)
    draft.metadata.annotations = { ...draft.metadata.annotations, ...bindingMetadata.annotations };
  if (bindingMetadata?.labels) draft.metadata.labels = { ...draft.metadata.labels, ...bindingMetadata.labels };
  // The resourceVersion is a precondition only if the Binding specifies it.
  draft.metadata.resourceVersion = bindingMetadata?.resourceVersion;
  return draft;
}

/**
 * Builds the pod for an update of pods/NAME/ephemeralcontainers. Only spec.ephemeralContainers is copied from
 * `desired`. The Pod kind's validation checks that field later.
 */
export function withEphemeralContainers(old: StoredObject, desired: ApiObject): ApiObject {
  const draft = draftOf(old);
  const ephemeralContainers = parsePod(desired).spec?.ephemeralContainers ?? [];
  const spec = isRecord(draft.spec) ? draft.spec : {};
  // If the pod has no list of ephemeral containers, do not add an empty list, because that would count as a change.
  if (ephemeralContainers.length > 0 || spec.ephemeralContainers !== undefined)
    draft.spec = { ...spec, ephemeralContainers };
  copyPreconditions(draft, desired);
  return draft;
}

/** Builds the pod for an update of pods/NAME/resize: only container resources and resize policies are copied. */
export function withResources(old: StoredObject, desired: ApiObject): ApiObject {
  const draft = draftOf(old);
  const { spec } = parsePod(draft);
  const wantedSpec = parsePod(desired).spec;
  if (spec === undefined || wantedSpec === undefined) return draft;
  const { containers, initContainers = [] } = spec;
  draft.spec = {
    ...spec,
    containers: withResizedContainers(containers, wantedSpec.containers),
    initContainers: withResizedContainers(initContainers, wantedSpec.initContainers ?? []),
  };
  copyPreconditions(draft, desired);
  return draft;
}

/**
 * Returns the containers with the resources and resize policies from `desired`. If the names or their order differ,
 * returns `desired` unchanged, so that validation rejects the update.
 */
function withResizedContainers(containers: readonly Container[], desired: Container[]): Container[] {
  const hasSameNames =
    containers.length === desired.length && containers.every(({ name }, at) => desired[at]?.name === name);
  if (!hasSameNames) return desired;
  return containers.map((container, at) => {
    const { resources, resizePolicy } = desired[at] ?? container;
    return { ...container, resources, resizePolicy };
  });
}

function parsePod(object: ApiObject): Pod {
  try {
    return checkMessage(Pod, object).object;
  } catch (error) {
    if (error instanceof TypeMismatch)
      throw badRequest(`Pod in version "v1" cannot be handled as a Pod: ${error.message}`, error);
    throw error;
  }
}
