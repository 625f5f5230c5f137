import type { MutatingWebhook } from "../../kinds/admissionregistration/webhook.ts";
import { jsonPatch } from "../../kinds/machinery/patch/json_patch.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { parseJson, stringifyJson } from "../../lib/json/text.ts";
import { copyJson } from "../registry/object.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { bypassesDynamicAdmission } from "./matching.ts";
import { ReinvocationState } from "./reinvocation.ts";
import { replaceAndConvertBack } from "./request_versions.ts";
import type { ConfiguredWebhook, WebhookSource } from "./webhook_source.ts";
import type { WebhookInvoker } from "./webhooks.ts";

/**
 * Calls mutating webhooks in order, so that each webhook sees the earlier webhooks' changes. If a webhook changes the
 * object, all mutating plugins run in a second pass. In that pass, a webhook is called again only if its
 * reinvocationPolicy is IfNeeded and the object changed after its first call.
 */
export class MutatingWebhooks implements AdmissionPlugin {
  readonly name = "MutatingAdmissionWebhook";
  readonly #source: WebhookSource<MutatingWebhook>;
  readonly #invoker: WebhookInvoker;
  readonly #reinvocation = new ReinvocationState<ConfiguredWebhook>();

  constructor(source: WebhookSource<MutatingWebhook>, invoker: WebhookInvoker) {
    this.#source = source;
    this.#invoker = invoker;
  }

  mutate(request: AdmissionRequest): void | Promise<void> {
    if (bypassesDynamicAdmission(request)) return;
    const loading = this.#source.ensureLoaded();
    if (loading) return loading.then(() => this.#callAll(request));
    if (this.#source.hooks().length > 0) return this.#callAll(request);
  }

  async #callAll(request: AdmissionRequest): Promise<void> {
    const passTracker = this.#reinvocation.beginPass(request);
    for (const [index, hook] of this.#source.hooks().entries()) {
      if (!passTracker.shouldRun(hook)) continue;
      // `match` returns the request converted to the API version that the webhook expects, or undefined if the webhook
      // does not apply.
      const convertedRequest = await this.#invoker.match(hook, request);
      if (convertedRequest === undefined) continue;
      const response = await this.#invoker.call(hook, convertedRequest, true);
      const auditKeySuffix = `round_${request.reinvocation.isSecondPass ? 1 : 0}_index_${index}`;
      const changed =
        response?.patch !== undefined &&
        (await this.#applyPatch(hook, request, convertedRequest, response.patch, auditKeySuffix));
      addAuditAnnotations(request, hook, auditKeySuffix, response === undefined, changed);
      passTracker.recordCall(hook, changed, hook.webhook.reinvocationPolicy);
    }
    passTracker.endPass();
  }

  /** Applies a webhook's patch. Resolves to true if it changed the object. */
  async #applyPatch(
    { configuration, webhook }: ConfiguredWebhook<MutatingWebhook>,
    request: AdmissionRequest,
    convertedRequest: AdmissionRequest,
    base64Patch: string,
    auditKeySuffix: string,
  ): Promise<boolean> {
    const { object } = convertedRequest;
    const { name } = webhook;
    const internalError = (reason: string, cause?: unknown) =>
      new StatusError(500, "InternalError", `Internal error occurred: ${reason}`, undefined, cause);
    try {
      const patch = parseJson(new TextDecoder().decode(Uint8Array.from(atob(base64Patch), (c) => c.charCodeAt(0))));
      if (Array.isArray(patch) && patch.length === 0) return false;
      if (object === undefined)
        throw internalError(
          `admission webhook ${JSON.stringify(name)} attempted to modify the object, which is not supported for this operation`,
        );
      const patched = jsonPatch(copyJson(object), patch);
      const record = { configuration, webhook: name, patch, patchType: "JSONPatch" };
      request.auditAnnotations.set(`patch.webhook.admission.k8s.io/${auditKeySuffix}`, stringifyJson(record));
      return await replaceAndConvertBack(request, convertedRequest, patched);
    } catch (error) {
      if (error instanceof StatusError && error.code === 500) throw error;
      throw internalError(error instanceof Error ? error.message : String(error), error);
    }
  }
}

function addAuditAnnotations(
  { auditAnnotations }: AdmissionRequest,
  { configuration, webhook }: ConfiguredWebhook<MutatingWebhook>,
  auditKeySuffix: string,
  failedOpen: boolean,
  mutated: boolean,
): void {
  const domain = "mutation.webhook.admission.k8s.io";
  if (failedOpen) auditAnnotations.set(`failed-open.${domain}/${auditKeySuffix}`, webhook.name);
  auditAnnotations.set(
    `${domain}/${auditKeySuffix}`,
    JSON.stringify({ configuration, webhook: webhook.name, mutated }),
  );
}
