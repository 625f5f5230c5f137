import { mutatingAdmissionPolicyKind } from "../../kinds/admissionregistration/mutating_admission_policy.ts";
import { mutatingAdmissionPolicyBindingKind } from "../../kinds/admissionregistration/mutating_admission_policy_binding.ts";
import type { WatchHub } from "../registry/watch/hub.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { bypassesDynamicAdmission } from "./matching.ts";
import type { PolicyOptions } from "./policies/invocations.ts";
import { PolicySource } from "./policies/policy_source.ts";
import { ReinvocationState } from "./reinvocation.ts";

/** Applies MutatingAdmissionPolicies. The CEL library is loaded lazily, once a policy has a binding. */
export class MutatingPolicies implements AdmissionPlugin {
  readonly name = "MutatingAdmissionPolicy";
  readonly #options: PolicyOptions;
  readonly #policySource;
  #mutateModule: Promise<typeof import("./policies/mutate_object.ts")> | undefined;
  readonly #reinvocation = new ReinvocationState<string>();

  constructor(options: PolicyOptions & { readonly hub: WatchHub }) {
    this.#options = options;
    this.#policySource = new PolicySource(
      options.storage,
      options.hub,
      mutatingAdmissionPolicyKind,
      mutatingAdmissionPolicyBindingKind,
    );
  }

  mutate(request: AdmissionRequest): void | Promise<void> {
    if (bypassesDynamicAdmission(request) || request.operation === "DELETE") return;
    const loading = this.#policySource.ensureLoaded();
    if (loading) return loading.then(() => this.#mutate(request));
    if (this.#policySource.boundPolicies().length > 0) return this.#mutate(request);
  }

  async #mutate(request: AdmissionRequest): Promise<void> {
    const boundPolicies = this.#policySource.boundPolicies();
    if (boundPolicies.length === 0) return;
    this.#mutateModule ??= import("./policies/mutate_object.ts");
    const { mutateObject } = await this.#mutateModule;
    await mutateObject(boundPolicies, request, this.#options, this.#reinvocation);
  }
}
