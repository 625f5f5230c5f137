import type { ValidatingWebhook } from "../../kinds/admissionregistration/webhook.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { bypassesDynamicAdmission } from "./matching.ts";
import type { WebhookSource } from "./webhook_source.ts";
import type { WebhookInvoker } from "./webhooks.ts";

/**
 * Calls all matching webhooks in parallel. If several webhooks deny the request, the client gets the denial from the
 * webhook that is first in configuration order.
 */
export class ValidatingWebhooks implements AdmissionPlugin {
  readonly name = "ValidatingAdmissionWebhook";
  readonly #source: WebhookSource<ValidatingWebhook>;
  readonly #invoker: WebhookInvoker;

  constructor(source: WebhookSource<ValidatingWebhook>, invoker: WebhookInvoker) {
    this.#source = source;
    this.#invoker = invoker;
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    if (bypassesDynamicAdmission(request)) return;
    const loading = this.#source.ensureLoaded();
    if (loading) return loading.then(() => this.#callAll(request));
    if (this.#source.hooks().length > 0) return this.#callAll(request);
  }

  async #callAll(request: AdmissionRequest): Promise<void> {
    const results = await Promise.allSettled(
      this.#source.hooks().map(async (hook, index) => {
        // If the webhook matches, this is the request converted to the API version that the webhook expects.
        const convertedRequest = await this.#invoker.match(hook, request);
        if (convertedRequest === undefined) return;
        const response = await this.#invoker.call(hook, convertedRequest, /* isMutating */ false);
        // There is no response if the call failed and the webhook's failurePolicy is Ignore.
        if (response === undefined)
          request.auditAnnotations.set(
            `failed-open.validating.webhook.admission.k8s.io/round_0_index_${index}`,
            hook.webhook.name,
          );
      }),
    );
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }
}
