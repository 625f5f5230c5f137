import {
  mutatingAdmissionPolicyKind,
  mutatingAdmissionPolicyV1Kind,
} from "../../kinds/admissionregistration/mutating_admission_policy.ts";
import { mutatingWebhookConfigurationKind } from "../../kinds/admissionregistration/mutating_webhook_configuration.ts";
import { validatingAdmissionPolicyKind } from "../../kinds/admissionregistration/validating_admission_policy.ts";
import { validatingWebhookConfigurationKind } from "../../kinds/admissionregistration/validating_webhook_configuration.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { checkObject } from "../../kinds/machinery/check.ts";
import { type FieldError, invalid } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import { equalJson } from "../registry/object.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { findDeviceSelectors } from "./devices/device_selectors.ts";

/**
 * Rejects policies, webhooks and device selectors if their CEL expressions do not compile, and writes type warnings to
 * a policy's status. This is an admission plugin, not part of each kind's validation, so that the CEL library can be
 * loaded lazily.
 */
export class ExpressionCheck implements AdmissionPlugin {
  readonly name = "ExpressionCheck";
  readonly #kinds: KindRegistry;

  constructor(kinds: KindRegistry) {
    this.#kinds = kinds;
  }

  mutate(request: AdmissionRequest): void | Promise<void> {
    if (request.kind === validatingAdmissionPolicyKind && writesMainResource(request))
      return this.#setTypeWarnings(request);
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    if (checkedGroups.includes(request.kind.group) && writesMainResource(request)) return validateExpressions(request);
  }

  /** Writes the type warnings to the status. They are recomputed only if the spec changes. */
  async #setTypeWarnings({ object, old }: AdmissionRequest): Promise<void> {
    if (object === undefined || (old !== undefined && equalJson(old.spec, object.spec))) return;
    const { spec } = checkObject(validatingAdmissionPolicyKind, object).object;
    if (spec === undefined) return;
    const { typeCheckWarnings: typeWarnings } = await import("./policies/problems.ts");
    const expressionWarnings = typeWarnings(spec, this.#kinds);
    object.status = {
      ...Object(object.status),
      observedGeneration: Number(old?.metadata.generation ?? 0) + 1,
      typeChecking: expressionWarnings.length === 0 ? {} : { expressionWarnings },
    };
  }
}

const checkedGroups = ["admissionregistration.k8s.io", "resource.k8s.io"];

/** Whether the request writes the object itself, not a subresource. */
const writesMainResource = ({ object, subresource }: AdmissionRequest) =>
  object !== undefined && subresource === undefined;

async function validateExpressions({ kind, name, object }: AdmissionRequest): Promise<void> {
  const problems = await problemsOf(kind, object);
  if (problems.length > 0) throw invalid(kind, name, problems);
}

async function problemsOf(kind: AnyKind, object: unknown): Promise<FieldError[]> {
  const loadPolicyChecks = () => import("./policies/problems.ts");
  if (kind === validatingAdmissionPolicyKind) {
    const { spec = {} } = checkObject(validatingAdmissionPolicyKind, object).object;
    return (await loadPolicyChecks()).validatingPolicyProblems(spec);
  }
  const mutatingPolicyKind = [mutatingAdmissionPolicyKind, mutatingAdmissionPolicyV1Kind].find((each) => each === kind);
  if (mutatingPolicyKind !== undefined) {
    const { spec = {} } = checkObject(mutatingPolicyKind, object).object;
    return (await loadPolicyChecks()).mutatingPolicyProblems(spec);
  }
  if (kind.group === "resource.k8s.io") {
    const selectors = findDeviceSelectors(object);
    if (selectors.length === 0) return [];
    return (await import("./devices/device_selector_check.ts")).selectorProblems(selectors);
  }
  const webhookKind = [mutatingWebhookConfigurationKind, validatingWebhookConfigurationKind].find(
    (each) => each === kind,
  );
  const webhooks = webhookKind ? (checkObject(webhookKind, object).object.webhooks ?? []) : [];
  if (webhooks.every(({ matchConditions = [] }) => matchConditions.length === 0)) return [];
  const { conditionProblems } = await loadPolicyChecks();
  return webhooks.flatMap(({ matchConditions = [] }, index) =>
    conditionProblems(matchConditions, `webhooks[${index}].matchConditions`),
  );
}
