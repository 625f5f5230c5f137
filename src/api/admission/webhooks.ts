import type { Log } from "../../env/log.ts";
import { type Random, uuid } from "../../env/random.ts";
import type { MutatingWebhook, ValidatingWebhook } from "../../kinds/admissionregistration/webhook.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { WebhookClient } from "../webhook_client.ts";
import { type AdmissionRequest, admissionForbidden } from "./admission.ts";
import type { MatchConditions } from "./match_conditions.ts";
import { kindMatchedByRules, matchesNamespaceSelector, matchesObjectSelector } from "./matching.ts";
import { convertRequest } from "./request_versions.ts";
import {
  buildAdmissionReview,
  parseWebhookResponse,
  type ReviewVersion,
  type WebhookResponse,
  webhookDeniedError,
} from "./webhook_review.ts";
import type { ConfiguredWebhook } from "./webhook_source.ts";

type Webhook = MutatingWebhook | ValidatingWebhook;

export interface WebhookOptions {
  readonly storage: ObjectStorage;
  readonly kinds: KindRegistry;
  readonly client: WebhookClient;
  readonly random: Random;
  readonly log: Log;
  /** Evaluates matchConditions. If absent, every evaluation fails, and the webhook's failurePolicy applies. */
  readonly matchConditions?: MatchConditions | undefined;
}

/** The logic that mutating and validating webhooks share: matching a request, and calling the webhook. */
export class WebhookInvoker {
  readonly #options: WebhookOptions;

  constructor(options: WebhookOptions) {
    this.#options = options;
  }

  /**
   * If the webhook matches the request, returns the request converted to the API version that the webhook expects.
   * Otherwise returns undefined.
   */
  async match({ webhook }: ConfiguredWebhook, request: AdmissionRequest): Promise<AdmissionRequest | undefined> {
    const { rules = [], matchConditions = [] } = webhook;
    const kind = kindMatchedByRules(rules, request, webhook.matchPolicy, this.#options.kinds);
    if (kind === undefined) return undefined;
    if (!matchesObjectSelector(webhook.objectSelector, request)) return undefined;
    if (!(await matchesNamespaceSelector(webhook.namespaceSelector, request, this.#options.storage))) return undefined;
    const convertedRequest = await convertRequest(request, kind);
    if (matchConditions.length === 0) return convertedRequest;
    try {
      const evaluator = this.#options.matchConditions;
      if (evaluator === undefined) throw new Error("match conditions cannot be evaluated by this server");
      return (await evaluator.matches(matchConditions, convertedRequest)) ? convertedRequest : undefined;
    } catch (error) {
      if (webhook.failurePolicy === "Ignore") return undefined;
      throw admissionForbidden(request, error instanceof Error ? error.message : String(error));
    }
  }

  /**
   * Calls the webhook. Throws StatusError if the webhook denies the request. If the call itself fails, throws
   * StatusError 500, or returns undefined if the failurePolicy is Ignore.
   */
  async call(
    { webhook }: ConfiguredWebhook,
    request: AdmissionRequest,
    isMutating: boolean,
  ): Promise<WebhookResponse | undefined> {
    const { name, sideEffects, timeoutSeconds = 10 } = webhook;
    if (request.dryRun && sideEffects !== "None" && sideEffects !== "NoneOnDryRun")
      throw badRequest(`admission webhook ${JSON.stringify(name)} does not support dry run`);
    let response: WebhookResponse;
    try {
      response = await this.#sendReview(webhook, request, isMutating, timeoutSeconds);
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      const text = `failed calling webhook ${JSON.stringify(name)}: ${reason}`;
      const failsOpen = webhook.failurePolicy === "Ignore";
      this.#options.log.warn(
        failsOpen ? "webhook call failed; allowing the request because failurePolicy is Ignore" : "webhook failed",
        { text },
      );
      if (failsOpen) return undefined;
      const causes = [{ message: text }];
      throw new StatusError(500, "InternalError", `Internal error occurred: ${text}`, { causes }, error);
    }
    for (const [key, value] of Object.entries(response.auditAnnotations))
      request.auditAnnotations.set(`${name}/${key}`, value);
    request.warnings.push(...response.warnings);
    if (!response.allowed) throw webhookDeniedError(name, response.status);
    return response;
  }

  async #sendReview(
    webhook: Webhook,
    request: AdmissionRequest,
    isMutating: boolean,
    timeoutSeconds: number,
  ): Promise<WebhookResponse> {
    const uid = uuid(this.#options.random);
    const version: ReviewVersion =
      webhook.admissionReviewVersions.find((each) => each === "v1" || each === "v1beta1") === "v1beta1"
        ? "v1beta1"
        : "v1";
    const review = buildAdmissionReview(request, uid, version);
    let body: unknown;
    try {
      body = await this.#options.client.post(webhook.clientConfig, review, timeoutSeconds);
    } catch (error) {
      throw new Error(`failed to call webhook: ${error instanceof Error ? error.message : String(error)}`, {
        cause: error,
      });
    }
    try {
      return parseWebhookResponse(body, uid, version, isMutating);
    } catch (error) {
      throw new Error(`received invalid webhook response: ${error instanceof Error ? error.message : String(error)}`, {
        cause: error,
      });
    }
  }
}
