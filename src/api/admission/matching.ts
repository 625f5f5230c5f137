import type { MatchResources, NamedRuleWithOperations } from "../../kinds/admissionregistration/policy_messages.ts";
import type { RuleWithOperations } from "../../kinds/admissionregistration/rule.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { matchesLabels, requirementsOf } from "../../kinds/meta/label_selector.ts";
import type { LabelSelector } from "../../kinds/meta/meta.ts";
import { notFound } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Identity } from "../core.ts";
import { objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { AdmissionRequest } from "./admission.ts";

/** Decides which requests a webhook or policy applies to. */

const namespacesResource = { group: "", plural: "namespaces" };
const registrationGroup = "admissionregistration.k8s.io";
/** A webhook's or policy's rule. Only policy rules can have resourceNames. */
type Rule = DeepReadonly<RuleWithOperations & Pick<NamedRuleWithOperations, "resourceNames">>;
type Selector = DeepReadonly<LabelSelector> | undefined;

/**
 * The identity that Wherry uses to prepare a cluster after restoring it from a backup. Its requests bypass webhooks. At
 * that stage the API does not accept connections, so webhook pods cannot run and no user can delete a webhook. A
 * webhook could therefore block the restore forever.
 *
 * The identity is compared by object reference, so a client cannot obtain it through credentials or impersonation.
 */
export const restoreIdentity: Identity = { name: "system:wherry", groups: ["system:masters", "system:authenticated"] };

/**
 * Whether the request bypasses webhooks and policies. As in Kubernetes, changes to webhook configurations and policies
 * are exempt, so that a faulty webhook or policy can always be removed.
 */
export function bypassesDynamicAdmission({ kind, identity }: Pick<AdmissionRequest, "kind" | "identity">): boolean {
  return kind.group === registrationGroup || identity === restoreIdentity;
}

/**
 * Returns the request's kind in the API version that the rules match, or undefined if they match no version. The
 * request's own version is tried first. With matchPolicy Equivalent, the resource's other versions are tried next.
 */
export function kindMatchedByRules(
  rules: readonly Rule[],
  request: AdmissionRequest,
  matchPolicy: string | undefined,
  kinds: KindRegistry,
): AnyKind | undefined {
  if (rules.some((rule) => matchesRule(rule, request, request.kind))) return request.kind;
  const { versions } = request.kind;
  if (versions === undefined || matchPolicy !== "Equivalent") return undefined;
  const otherVersions = kinds.kinds.filter((kind) => kind.versions === versions && kind !== request.kind);
  for (const rule of rules) {
    const matchingKind = otherVersions.find((kind) => matchesRule(rule, request, kind));
    if (matchingKind !== undefined) return matchingKind;
  }
  return undefined;
}

function matchesRule(rule: Rule, request: AdmissionRequest, kind: AnyKind): boolean {
  const { operations = [], apiGroups = [], apiVersions = [], resources = [], scope = "*" } = rule;
  const { resourceNames = [] } = rule;
  if (resourceNames.length > 0 && !resourceNames.includes(request.name)) return false;
  if (scope !== "*" && (scope === "Namespaced") !== (request.namespace !== undefined)) return false;
  return (
    includesOrWildcard(operations, request.operation) &&
    includesOrWildcard(apiGroups, kind.group) &&
    includesOrWildcard(apiVersions, kind.version) &&
    resources.some((resource) => {
      const [plural = "", subresource = ""] = resource.split("/", 2);
      return (
        (plural === "*" || plural === kind.plural) &&
        (subresource === "*" || subresource === (request.subresource ?? ""))
      );
    })
  );
}

function includesOrWildcard(list: readonly string[], wanted: string): boolean {
  return list.includes("*") || list.includes(wanted);
}

/**
 * Returns the request's kind in the API version that a policy or binding matches, or undefined if there is no match.
 * Throws NotFound if a namespace selector is set and the namespace does not exist.
 */
export async function kindMatchedByPolicy(
  match: DeepReadonly<MatchResources> | undefined,
  request: AdmissionRequest,
  { storage, kinds }: { readonly storage: ObjectStorage; readonly kinds: KindRegistry },
): Promise<AnyKind | undefined> {
  if (match === undefined) return request.kind;
  const { resourceRules = [], excludeResourceRules = [], matchPolicy } = match;
  const kindMatchedBy = (rules: readonly Rule[]) => kindMatchedByRules(rules, request, matchPolicy, kinds);
  if (kindMatchedBy(excludeResourceRules) !== undefined) return undefined;
  const kind = resourceRules.length === 0 ? request.kind : kindMatchedBy(resourceRules);
  if (kind === undefined || !matchesObjectSelector(match.objectSelector, request)) return undefined;
  return (await matchesNamespaceSelector(match.namespaceSelector, request, storage)) ? kind : undefined;
}

/** True if the new or the old object matches. */
export function matchesObjectSelector(selector: Selector, { object, old }: AdmissionRequest): boolean {
  const requirements = requirementsOf(selector) ?? [];
  if (requirements.length === 0) return true;
  return [object, old].some((each) => each !== undefined && matchesLabels(requirements, each.metadata?.labels));
}

/**
 * Whether the request's namespace matches the selector. Cluster-scoped objects other than Namespaces always match.
 * Throws NotFound if the namespace does not exist.
 */
export async function matchesNamespaceSelector(
  selector: Selector,
  request: AdmissionRequest,
  storage: ObjectStorage,
): Promise<boolean> {
  const requirements = requirementsOf(selector) ?? [];
  if (requirements.length === 0) return true;
  const { kind, object, old, namespace, subresource } = request;
  if (kind.group === "" && kind.plural === "namespaces") {
    const namespaceObject = subresource === undefined ? (object ?? old) : old;
    return matchesLabels(requirements, namespaceObject?.metadata.labels);
  }
  if (namespace === undefined) return true;
  const entry = await storage.get(objectKey(namespacesResource, undefined, namespace));
  if (entry === undefined) throw notFound(namespacesResource, namespace);
  return matchesLabels(requirements, entry.object.metadata.labels);
}
