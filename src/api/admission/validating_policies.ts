import { validatingAdmissionPolicyKind } from "../../kinds/admissionregistration/validating_admission_policy.ts";
import { validatingAdmissionPolicyBindingKind } from "../../kinds/admissionregistration/validating_admission_policy_binding.ts";
import type { WatchHub } from "../registry/watch/hub.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { bypassesDynamicAdmission } from "./matching.ts";
import type { PolicyOptions } from "./policies/invocations.ts";
import { PolicySource } from "./policies/policy_source.ts";

/** Enforces ValidatingAdmissionPolicies. The CEL library is loaded lazily, once a policy has a binding. */
export class ValidatingPolicies implements AdmissionPlugin {
  readonly name = "ValidatingAdmissionPolicy";
  readonly #options: PolicyOptions;
  readonly #policySource;
  #enforceModule: Promise<typeof import("./policies/enforce.ts")> | undefined;

  constructor(options: PolicyOptions & { readonly hub: WatchHub }) {
    this.#options = options;
    this.#policySource = new PolicySource(
      options.storage,
      options.hub,
      validatingAdmissionPolicyKind,
      validatingAdmissionPolicyBindingKind,
    );
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    if (bypassesDynamicAdmission(request)) return;
    const loading = this.#policySource.ensureLoaded();
    if (loading) return loading.then(() => this.#enforce(request));
    if (this.#policySource.boundPolicies().length > 0) return this.#enforce(request);
  }

  async #enforce(request: AdmissionRequest): Promise<void> {
    const boundPolicies = this.#policySource.boundPolicies();
    if (boundPolicies.length === 0) return;
    this.#enforceModule ??= import("./policies/enforce.ts");
    const { enforce } = await this.#enforceModule;
    await enforce(boundPolicies, request, this.#options);
  }
}
