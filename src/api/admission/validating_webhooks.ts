import type { ValidatingWebhook } from "../../kinds/admissionregistration/webhook.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { isExempt } from "./matching.ts";
import type { WebhookSource } from "./webhook_source.ts";
import type { Webhooks } from "./webhooks.ts";

/**
 * Calls all matching webhooks in parallel. If several webhooks deny the request, the client gets the denial from the
 * webhook that is first in configuration order.
 */
export class ValidatingWebhooks implements AdmissionPlugin {
  readonly name = "ValidatingAdmissionWebhook";
  readonly #source: WebhookSource<ValidatingWebhook>;
  readonly #webhooks: Webhooks;

  constructor(source: WebhookSource<ValidatingWebhook>, webhooks: Webhooks) {
    this.#source = source;
    this.#webhooks = webhooks;
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    if (isExempt(request)) return;
    const loading = this.#source.ensureLoaded();
    if (loading) return loading.then(() => this.#callAll(request));
    if (this.#source.hooks().length > 0) return this.#callAll(request);
  }

  async #callAll(request: AdmissionRequest): Promise<void> {
    const results = await Promise.allSettled(
      this.#source.hooks().map(async (hook, index) => {
        // If the webhook matches, this is the request converted to the API version that the webhook expects.
        const convertedRequest = await this.#webhooks.match(hook, request);
        if (convertedRequest === undefined) return;
        const verdict = await this.#webhooks.call(hook, convertedRequest, false);
        // There is no response if the call failed and the webhook's failurePolicy is Ignore.
        if (verdict === undefined)
          request.auditAnnotations.set(
            `failed-open.validating.webhook.admission.k8s.io/round_0_index_${index}`,
            hook.webhook.name,
          );
      }),
    );
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }
}
