import { z } from "zod";
import type { AnyKind } from "../../kinds/kind.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { stringifyJson } from "../../lib/json/text.ts";
import type { AdmissionRequest } from "./admission.ts";

/** The versions of AdmissionReview. v1 has stricter requirements for the response than v1beta1. */
export type ReviewVersion = "v1" | "v1beta1";

const optionsKinds = { CREATE: "CreateOptions", UPDATE: "UpdateOptions", DELETE: "DeleteOptions" } as const;

/** The AdmissionReview that is sent to a webhook. */
export function buildAdmissionReview(request: AdmissionRequest, uid: string, version: ReviewVersion): object {
  const { operation, object, old } = request;
  return {
    kind: "AdmissionReview",
    apiVersion: `admission.k8s.io/${version}`,
    request: {
      uid,
      ...reviewRequestFields(request),
      object: operation === "CONNECT" ? { ...object, metadata: undefined } : (object ?? null),
      oldObject: old ?? null,
    },
  };
}

/**
 * Builds the AdmissionRequest fields other than `uid`, `object` and `oldObject`. CEL expressions see the result as
 * `request`.
 */
export function reviewRequestFields(request: AdmissionRequest): object {
  const { kind, requestKind = kind, identity, operation, subresource, objectKind } = request;
  const isExistingNamespace = kind.group === "" && kind.plural === "namespaces" && operation !== "CREATE";
  const namespace = request.namespace ?? (isExistingNamespace ? request.name : undefined);
  const gvkOf = (resourceKind: AnyKind) =>
    objectKind ?? { group: resourceKind.group, version: resourceKind.version, kind: resourceKind.kind };
  const gvrOf = (resourceKind: AnyKind) => ({
    group: resourceKind.group,
    version: resourceKind.version,
    resource: resourceKind.plural,
  });
  return {
    kind: gvkOf(kind),
    resource: gvrOf(kind),
    requestKind: gvkOf(requestKind),
    requestResource: gvrOf(requestKind),
    ...(subresource === undefined ? {} : { subResource: subresource, requestSubResource: subresource }),
    name: request.name,
    ...(namespace === undefined ? {} : { namespace }),
    operation,
    userInfo: { username: identity.name, uid: identity.uid, groups: identity.groups, extra: identity.extra },
    dryRun: request.dryRun,
    options:
      operation === "CONNECT"
        ? null
        : { kind: optionsKinds[operation], apiVersion: "meta.k8s.io/v1", ...request.options },
  };
}

const reviewResponseSchema = z.object({
  apiVersion: z.string().optional(),
  kind: z.string().optional(),
  response: z
    .object({
      uid: z.string().default(""),
      allowed: z.boolean().default(false),
      status: z.record(z.string(), z.unknown()).nullish(),
      patch: z.base64().nullish(),
      patchType: z.string().nullish(),
      auditAnnotations: z.record(z.string(), z.string()).nullish(),
      warnings: z.array(z.string()).nullish(),
    })
    .nullish(),
});

export interface WebhookResponse {
  readonly allowed: boolean;
  /** The Status that the webhook returned, which may be empty. */
  readonly status: Readonly<Record<string, unknown>>;
  /** A base64-encoded JSON patch. */
  readonly patch: string | undefined;
  readonly auditAnnotations: Readonly<Record<string, string>>;
  readonly warnings: readonly string[];
}

/** Parses a webhook's response. If the response is invalid, throws an Error with the same message as Kubernetes. */
export function parseWebhookResponse(
  body: unknown,
  uid: string,
  version: ReviewVersion,
  mutating: boolean,
): WebhookResponse {
  const parsed = reviewResponseSchema.safeParse(body);
  if (!parsed.success) throw new Error(z.prettifyError(parsed.error).replaceAll("\n", " "));
  const { response, apiVersion = "", kind = "" } = parsed.data;
  if (!response) throw new Error("webhook response was absent");
  const { patch, patchType } = response;
  if (version === "v1") {
    if (response.uid !== uid)
      throw new Error(`expected response.uid=${JSON.stringify(uid)}, got ${JSON.stringify(response.uid)}`);
    const expected = "admission.k8s.io/v1, Kind=AdmissionReview";
    const got = `${apiVersion}, Kind=${kind}`;
    if (got !== expected) throw new Error(`expected webhook response of ${expected}, got ${got}`);
    if (mutating && patch && !patchType) throw new Error("webhook returned response.patch but not response.patchType");
    if (mutating && !patch && patchType) throw new Error("webhook returned response.patchType but not response.patch");
    if (!mutating && patch) throw new Error("validating webhook may not return response.patch");
    if (!mutating && patchType) throw new Error("validating webhook may not return response.patchType");
  }
  if (mutating && patch && patchType && patchType !== "JSONPatch")
    throw new Error(`webhook returned invalid response.patchType of ${JSON.stringify(patchType)}`);
  return {
    allowed: response.allowed,
    status: response.status ?? {},
    patch: patch || undefined,
    auditAnnotations: response.auditAnnotations ?? {},
    warnings: response.warnings ?? [],
  };
}

/** The error that the client gets if a webhook denies the request. */
export function webhookDeniedError(webhook: string, status: WebhookResponse["status"]): StatusError {
  const prefix = `admission webhook ${JSON.stringify(webhook)} denied the request`;
  const { message, reason, code, details } = parseStatusError(400, stringifyJson({ ...status, status: "Failure" }));
  const text = message || reason;
  return new StatusError(
    Math.max(code, 400),
    reason,
    text ? `${prefix}: ${text}` : `${prefix} without explanation`,
    details,
  );
}
