import { validatingAdmissionPolicyKind } from "../../kinds/admissionregistration/validating_admission_policy.ts";
import { validatingAdmissionPolicyBindingKind } from "../../kinds/admissionregistration/validating_admission_policy_binding.ts";
import type { WatchHub } from "../registry/watch/hub.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { isExempt } from "./matching.ts";
import type { PolicyOptions } from "./policies/invocations.ts";
import { PolicySource } from "./policies/policy_source.ts";

/** Enforces ValidatingAdmissionPolicies. The CEL library is loaded lazily, once a policy has a binding. */
export class ValidatingPolicies implements AdmissionPlugin {
  readonly name = "ValidatingAdmissionPolicy";
  readonly #options: PolicyOptions;
  readonly #source;
  #module: Promise<typeof import("./policies/enforce.ts")> | undefined;

  constructor(options: PolicyOptions & { readonly hub: WatchHub }) {
    this.#options = options;
    this.#source = new PolicySource(
      options.storage,
      options.hub,
      validatingAdmissionPolicyKind,
      validatingAdmissionPolicyBindingKind,
    );
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    if (isExempt(request)) return;
    const loading = this.#source.ensureLoaded();
    if (loading) return loading.then(() => this.#enforce(request));
    if (this.#source.boundPolicies().length > 0) return this.#enforce(request);
  }

  async #enforce(request: AdmissionRequest): Promise<void> {
    const boundPolicies = this.#source.boundPolicies();
    if (boundPolicies.length === 0) return;
    this.#module ??= import("./policies/enforce.ts");
    const { enforce } = await this.#module;
    await enforce(boundPolicies, request, this.#options);
  }
}
