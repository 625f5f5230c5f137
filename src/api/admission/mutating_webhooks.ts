import type { MutatingWebhook } from "../../kinds/admissionregistration/webhook.ts";
import { jsonPatch } from "../../kinds/machinery/patch/json_patch.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { parseJson, stringifyJson } from "../../lib/json/text.ts";
import { copyJson } from "../registry/object.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { isExempt } from "./matching.ts";
import { ReinvocationState } from "./reinvocation.ts";
import { replaceConverted } from "./request_versions.ts";
import type { Hook, WebhookSource } from "./webhook_source.ts";
import type { Webhooks } from "./webhooks.ts";

/**
 * Calls mutating webhooks in order, so that each webhook sees the earlier webhooks' changes. If a webhook changes the
 * object, all mutating plugins run in a second pass. In that pass, a webhook is called again only if its
 * reinvocationPolicy is IfNeeded and the object changed after its first call.
 */
export class MutatingWebhooks implements AdmissionPlugin {
  readonly name = "MutatingAdmissionWebhook";
  readonly #source: WebhookSource<MutatingWebhook>;
  readonly #webhooks: Webhooks;
  readonly #reinvocation = new ReinvocationState<Hook>();

  constructor(source: WebhookSource<MutatingWebhook>, webhooks: Webhooks) {
    this.#source = source;
    this.#webhooks = webhooks;
  }

  mutate(request: AdmissionRequest): void | Promise<void> {
    if (isExempt(request)) return;
    const loading = this.#source.ensureLoaded();
    if (loading) return loading.then(() => this.#callAll(request));
    if (this.#source.hooks().length > 0) return this.#callAll(request);
  }

  async #callAll(request: AdmissionRequest): Promise<void> {
    const round = this.#reinvocation.begin(request);
    for (const [index, hook] of this.#source.hooks().entries()) {
      if (!round.shouldRun(hook)) continue;
      // If the webhook matches, this is the request converted to the API version that the webhook expects.
      const convertedRequest = await this.#webhooks.match(hook, request);
      if (convertedRequest === undefined) continue;
      const verdict = await this.#webhooks.call(hook, convertedRequest, true);
      const keySuffix = `round_${request.reinvocation.isSecondPass ? 1 : 0}_index_${index}`;
      const changed =
        verdict?.patch !== undefined &&
        (await this.#applyPatch(hook, request, convertedRequest, verdict.patch, keySuffix));
      annotate(request, hook, keySuffix, verdict === undefined, changed);
      round.recordCall(hook, changed, hook.webhook.reinvocationPolicy);
    }
    round.end();
  }

  /** Applies a webhook's patch. Resolves to true if it changed the object. */
  async #applyPatch(
    { configuration, webhook }: Hook<MutatingWebhook>,
    request: AdmissionRequest,
    convertedRequest: AdmissionRequest,
    base64Patch: string,
    keySuffix: string,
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
      request.auditAnnotations.set(`patch.webhook.admission.k8s.io/${keySuffix}`, stringifyJson(record));
      return await replaceConverted(request, convertedRequest, patched);
    } catch (error) {
      if (error instanceof StatusError && error.code === 500) throw error;
      throw internalError(error instanceof Error ? error.message : String(error), error);
    }
  }
}

function annotate(
  { auditAnnotations }: AdmissionRequest,
  { configuration, webhook }: Hook<MutatingWebhook>,
  keySuffix: string,
  failedOpen: boolean,
  mutated: boolean,
): void {
  const domain = "mutation.webhook.admission.k8s.io";
  if (failedOpen) auditAnnotations.set(`failed-open.${domain}/${keySuffix}`, webhook.name);
  auditAnnotations.set(`${domain}/${keySuffix}`, JSON.stringify({ configuration, webhook: webhook.name, mutated }));
}
