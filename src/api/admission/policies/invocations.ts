import type { ParamKind, ParamRef } from "../../../kinds/admissionregistration/policy_messages.ts";
import type { BindingSpec, PolicySpec } from "../../../kinds/admissionregistration/policy_validation.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { matchesLabels, requirementsOf } from "../../../kinds/meta/label_selector.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import type { Authorizer } from "../../authorization.ts";
import type { StoredObject } from "../../registry/object.ts";
import { collectionPrefix, objectKey } from "../../registry/storage/keys.ts";
import type { ObjectStorage } from "../../registry/storage/object_storage.ts";
import { convertObjects } from "../../registry/versions.ts";
import type { AdmissionRequest } from "../admission.ts";
import { kindMatchedByPolicy } from "../matching.ts";
import type { BoundPolicy, NamedSpec } from "./policy_source.ts";

export interface PolicyOptions {
  readonly storage: ObjectStorage;
  readonly kinds: KindRegistry;
  readonly authorizer: Authorizer;
}

/** One evaluation of a matching policy, with one binding and one parameter object. */
export interface Invocation<Policy, Binding> {
  readonly policy: NamedSpec<Policy>;
  /** The request's kind, in the API version that the policy matches. */
  readonly matchedKind: AnyKind;
  /** Absent if the policy itself is misconfigured. */
  readonly binding?: NamedSpec<Binding>;
  readonly params?: StoredObject | undefined;
  /** A configuration error that prevents the evaluation. */
  readonly configurationError?: string;
}

/** Yields the invocations sorted by policy name, then by binding name. */
export async function* invocationsFor<Policy extends PolicySpec, Binding extends BindingSpec>(
  boundPolicies: readonly BoundPolicy<Policy, Binding>[],
  request: AdmissionRequest,
  options: PolicyOptions,
): AsyncGenerator<Invocation<Policy, Binding>> {
  for (const { policy, bindings } of boundPolicies) {
    const matchedKind = await kindMatchedByPolicy(policy.spec.matchConstraints, request, options);
    if (matchedKind === undefined) continue;
    const { paramKind } = policy.spec;
    const resolvedParamKind = paramKind && options.kinds.byKind(paramKind.apiVersion ?? "", paramKind.kind ?? "");
    if (paramKind !== undefined && resolvedParamKind === undefined) {
      const configurationError = `failed to configure policy: failed to find resource referenced by paramKind: '${formatKind(paramKind)}'`;
      yield { policy, matchedKind, configurationError };
      continue;
    }
    for (const binding of bindings) {
      if ((await kindMatchedByPolicy(binding.spec.matchResources, request, options)) === undefined) continue;
      const paramsOrError = await paramsOf(
        resolvedParamKind,
        binding.spec.paramRef,
        request.namespace,
        options.storage,
      );
      if (typeof paramsOrError === "string")
        yield { policy, matchedKind, binding, configurationError: `failed to configure binding: ${paramsOrError}` };
      else for (const params of paramsOrError) yield { policy, matchedKind, binding, params };
    }
  }
}

/** Formats a kind as Go does: "apps/v1, Kind=Deployment" or "/v1, Kind=ConfigMap". */
export function formatKind({ apiVersion = "", kind = "" }: ParamKind): string {
  return `${apiVersion.includes("/") ? apiVersion : `/${apiVersion}`}, Kind=${kind}`;
}

/**
 * Returns the binding's parameter objects, or an error message. If the policy takes no parameters, returns
 * `[undefined]`, so that the policy is still evaluated once.
 */
async function paramsOf(
  kind: AnyKind | undefined,
  ref: ParamRef | undefined,
  requestNamespace: string | undefined,
  storage: ObjectStorage,
): Promise<readonly (StoredObject | undefined)[] | string> {
  if (kind === undefined || ref === undefined) return [undefined];
  if (!kind.namespaced && ref.namespace)
    return "paramRef.namespace must not be provided for a cluster-scoped `paramKind`";
  const namespace = kind.namespaced ? ref.namespace || requestNamespace : undefined;
  if (kind.namespaced && namespace === undefined)
    return "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources";
  const found = ref.name
    ? [(await storage.get(objectKey(kind, namespace, ref.name)))?.object]
    : await listSelectedParams(kind, namespace, ref, storage);
  const params = await convertObjects(
    kind,
    found.filter((object) => object !== undefined),
  );
  if (params.length === 0 && ref.parameterNotFoundAction === "Deny")
    return "no params found for policy binding with `Deny` parameterNotFoundAction";
  return params;
}

async function listSelectedParams(
  kind: AnyKind,
  namespace: string | undefined,
  { selector }: ParamRef,
  storage: ObjectStorage,
): Promise<readonly StoredObject[]> {
  const requirements = requirementsOf(selector) ?? [];
  const { entries } = await storage.list(collectionPrefix(kind, namespace));
  return entries.map(({ object }) => object).filter(({ metadata }) => matchesLabels(requirements, metadata.labels));
}
