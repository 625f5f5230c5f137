import { PodTemplateSpec } from "../../../kinds/core/pod/spec.ts";
import { Pod, podKind } from "../../../kinds/core/pod.ts";
import { checkMessage } from "../../../kinds/machinery/check.ts";
import { invalid } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { composeSettingsAnnotation } from "../../../wherry_api/deploy/compose_settings.ts";
import { equalJson } from "../../registry/object.ts";
import { collectionPrefix } from "../../registry/storage/keys.ts";
import type { ObjectStorage } from "../../registry/storage/object_storage.ts";
import type { WatchedObjects } from "../../registry/watch/watched_objects.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "../admission.ts";
import type { CheckedPod, Violation } from "./checked_pod.ts";
import { type Policy, policyOf } from "./policy.ts";
import { formatStandard, levels, type Standard, violationsOf } from "./standards.ts";

const annotationPrefix = "pod-security.kubernetes.io/";
/** The path of the pod template in each workload resource, keyed by "PLURAL.GROUP". */
const templatePaths: ReadonlyMap<string, readonly string[]> = new Map([
  ["podtemplates.", ["template"]],
  ["replicationcontrollers.", ["spec", "template"]],
  ["replicasets.apps", ["spec", "template"]],
  ["deployments.apps", ["spec", "template"]],
  ["statefulsets.apps", ["spec", "template"]],
  ["daemonsets.apps", ["spec", "template"]],
  ["jobs.batch", ["spec", "template"]],
  ["cronjobs.batch", ["spec", "jobTemplate", "spec", "template"]],
]);
/** These subresources cannot change a pod's privileges. */
const exemptSubresources = ["attach", "binding", "eviction", "exec", "log", "portforward", "proxy", "status"];
/** The maximum number of existing pods that are checked when a namespace's level becomes stricter. */
const maxCheckedPods = 3000;

/**
 * Pod Security Admission (KEP-2579). A namespace's labels select the Pod Security Standards to enforce, to audit and to
 * warn about. Only pods are rejected. A workload such as a Deployment only gets warnings about its pod template.
 */
export class PodSecurity implements AdmissionPlugin {
  readonly name = "PodSecurity";
  readonly #storage: ObjectStorage;
  readonly #namespaces: WatchedObjects;

  constructor(storage: ObjectStorage, namespaces: WatchedObjects) {
    this.#storage = storage;
    this.#namespaces = namespaces;
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    const { kind, operation, subresource } = request;
    if (operation !== "CREATE" && operation !== "UPDATE") return;
    const resource = `${kind.plural}.${kind.group}`;
    if (resource === "namespaces.") return subresource === undefined ? this.#checkNamespace(request) : undefined;
    const isPod = resource === "pods.";
    const templatePath = templatePaths.get(resource);
    if (
      isPod ? exemptSubresources.includes(subresource ?? "") : templatePath === undefined || subresource !== undefined
    )
      return;
    const check = () => {
      const policy = policyOf(this.#namespaces.byName().get(request.namespace ?? "")?.metadata.labels);
      if (levelsOf(policy).every((level) => level === "privileged")) return;
      if (isPod) checkPod(request, policy);
      else checkTemplate(request, policy, templatePath ?? []);
    };
    const loading = this.#namespaces.ensureLoaded();
    return loading ? loading.then(check) : check();
  }

  async #checkNamespace({ kind, name, object, old, warnings }: AdmissionRequest): Promise<void> {
    const { enforce, errors } = policyOf(object?.metadata.labels);
    const oldPolicy = policyOf(old?.metadata.labels);
    if (errors.length > 0 && !equalJson(errors, oldPolicy.errors)) throw invalid(kind, name, errors);
    if (old === undefined || equalJson(enforce, oldPolicy.enforce)) return;
    const isStricter = levels.indexOf(enforce.level) > levels.indexOf(oldPolicy.enforce.level);
    if (enforce.level === "privileged" || (enforce.minor === oldPolicy.enforce.minor && !isStricter)) return;
    warnings.push(...(await this.#existingPodWarnings(name, enforce)));
  }

  /**
   * Returns warnings for existing pods that violate the new level. Those pods keep running, but their replacements will
   * be rejected.
   */
  async #existingPodWarnings(namespace: string, enforce: Standard): Promise<string[]> {
    const { entries, count } = await this.#storage.list(collectionPrefix(podKind, namespace), {
      limit: maxCheckedPods,
    });
    const podsByReasons = new Map<string, string[]>();
    for (const { object } of entries) {
      const reasons = violationsOf(enforce, podOf(object))
        .map(({ reason }) => reason)
        .join(", ");
      if (reasons !== "") podsByReasons.set(reasons, [...(podsByReasons.get(reasons) ?? []), object.metadata.name]);
    }
    const summaries = [...podsByReasons].map(([reasons, [first = "", ...others]]) => {
      const otherPodsSuffix =
        others.length === 0 ? "" : ` (and ${others.length} other pod${others.length === 1 ? "" : "s"})`;
      return `${first}${otherPodsSuffix}: ${reasons}`;
    });
    const standardName = formatStandard(enforce);
    return [
      ...(count > entries.length
        ? [`new PodSecurity enforce level only checked against the first ${entries.length} of ${count} existing pods`]
        : []),
      ...(summaries.length > 0
        ? [
            `existing pods in namespace ${JSON.stringify(namespace)} violate the new PodSecurity enforce level ${JSON.stringify(standardName)}`,
          ]
        : []),
      ...summaries.sort(),
    ];
  }
}

function levelsOf({ enforce, audit, warn }: Policy) {
  return [enforce.level, audit.level, warn.level];
}

function podOf(object: unknown): CheckedPod {
  const { metadata, spec = { containers: [] } } = checkMessage(Pod, object).object;
  return { annotations: metadata?.annotations ?? {}, spec };
}

function checkPod(request: AdmissionRequest, policy: Policy): void {
  const { object, old, auditAnnotations } = request;
  const pod = podOf(object);
  // An update is checked only if it changes images or security-related annotations.
  if (old !== undefined && equalJson(securityRelevantFieldsOf(pod), securityRelevantFieldsOf(podOf(old)))) return;
  const { enforce } = policy;
  const violations = violationsOf(enforce, pod);
  auditAnnotations.set(`${annotationPrefix}enforce-policy`, formatStandard(enforce));
  if (violations.length > 0) {
    addAuditAnnotations(request, policy, pod);
    throw admissionForbidden(
      request,
      `violates PodSecurity ${JSON.stringify(formatStandard(enforce))}: ${detailsOf(violations)}`,
    );
  }
  warnAndAudit(request, policy, pod);
}

function checkTemplate(request: AdmissionRequest, policy: Policy, path: readonly string[]): void {
  let template: unknown = request.object;
  for (const field of path) template = isRecord(template) ? template[field] : undefined;
  if (!isRecord(template)) return;
  const { metadata, spec } = checkMessage(PodTemplateSpec, template).object;
  if (spec !== undefined) warnAndAudit(request, policy, { annotations: metadata?.annotations ?? {}, spec });
}

function warnAndAudit(request: AdmissionRequest, policy: Policy, pod: CheckedPod): void {
  addAuditAnnotations(request, policy, pod);
  const violations = violationsOf(policy.warn, pod);
  if (violations.length > 0) request.warnings.push(violationMessage(policy.warn, violations));
}

function addAuditAnnotations({ auditAnnotations }: AdmissionRequest, { audit, errors }: Policy, pod: CheckedPod): void {
  if (errors.length > 0) {
    const texts = errors.map(({ field, message }) => `${field}: ${message}`);
    auditAnnotations.set(`${annotationPrefix}error`, `Failed to parse policy: ${texts.join(", ")}`);
  }
  const violations = violationsOf(audit, pod);
  if (violations.length > 0)
    auditAnnotations.set(`${annotationPrefix}audit-violations`, violationMessage(audit, violations));
}

function violationMessage(standard: Standard, violations: readonly Violation[]): string {
  return `would violate PodSecurity ${JSON.stringify(formatStandard(standard))}: ${detailsOf(violations)}`;
}

function detailsOf(violations: readonly Violation[]): string {
  return violations.map(({ reason, detail }) => `${reason} (${detail})`).join(", ");
}

function securityRelevantFieldsOf({ annotations, spec }: CheckedPod): unknown {
  const imagesOf = (containers: readonly { readonly name: string; readonly image?: string | undefined }[] = []) =>
    containers.map((container) => [container.name, container.image]);
  return [
    Object.entries(annotations).filter(([key]) => key.includes("seccomp.security.alpha.kubernetes.io/")),
    annotations[composeSettingsAnnotation],
    imagesOf(spec.containers),
    imagesOf(spec.initContainers),
    imagesOf(spec.ephemeralContainers),
  ];
}
