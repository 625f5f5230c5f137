/** Builds a request's audit events (audit.k8s.io/v1), one line of JSON each. */

import { type Clock, rfc3339Micro } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { parseJson, stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import type { Attributes } from "../authorization.ts";
import type { ApiCore, Identity } from "../core.ts";
import type { RequestContext } from "../http/request_context.ts";
import { type AuditDecision, type AuditPolicy, evaluateAuditPolicy, type Stage } from "./policy.ts";

export interface AuditOptions {
  readonly clock: Clock;
  readonly policy: AuditPolicy;
  /** The API core, which executes resource requests after the HTTP layer has decoded them. */
  readonly core: ApiCore;
  /** Writes one event to the audit log. The line has no trailing newline. This function must not block. */
  readonly write: (line: string) => void;
}

export class Auditor {
  readonly #options: AuditOptions;

  constructor(options: AuditOptions) {
    this.#options = options;
  }

  /** Starts auditing a request. Returns undefined if the policy does not audit this request. */
  begin(
    ctx: RequestContext,
    request: Request,
    attributes: Attributes,
    authenticatedUser: Identity,
  ): AuditRecord | undefined {
    const { policy, core, clock } = this.#options;
    const decision = evaluateAuditPolicy(policy, attributes);
    if (decision.level === "None") return undefined;
    const record = new AuditRecord(this.#options, decision, {
      kind: "Event",
      apiVersion: "audit.k8s.io/v1",
      level: decision.level,
      auditID: ctx.id,
      requestURI: `${ctx.url.pathname}${ctx.url.search}`,
      verb: attributes.verb,
      user: userOf(authenticatedUser),
      ...(authenticatedUser === attributes.identity ? {} : { impersonatedUser: userOf(attributes.identity) }),
      sourceIPs: [ctx.peer.forwardedFor ?? [], ctx.peer.address].flat(),
      userAgent: request.headers.get("user-agent") ?? undefined,
      objectRef: "path" in attributes ? undefined : objectRefOf(attributes, ctx),
      requestReceivedTimestamp: rfc3339Micro(clock.now()),
    });
    ctx.auditedCore = record.wrapCore(core);
    record.emit("RequestReceived");
    return record;
  }
}

/** Collects the details of one request, and emits an audit event at each stage. */
export class AuditRecord {
  readonly #options: AuditOptions;
  readonly #decision: AuditDecision;
  readonly #event: Record<string, unknown>;
  /** The audit annotations that admission plugins and webhooks add to the request. */
  readonly #annotations = new Map<string, string>();

  constructor(options: AuditOptions, decision: AuditDecision, event: Record<string, unknown>) {
    this.#options = options;
    this.#decision = decision;
    this.#event = event;
  }

  /** Wraps the API core so that it records the request and response objects, if the audit level includes them. */
  wrapCore(core: ApiCore): ApiCore {
    return {
      watch: (request, signal) => core.watch(request, signal),
      connect: (request) => core.connect({ ...request, auditAnnotations: this.#annotations }),
      call: async (request) => {
        // Copy the body now, because the core mutates it.
        if (request.body !== undefined && this.#decision.level !== "Metadata")
          this.#event.requestObject = this.#copyForLog(request.body);
        const recordsResponse = this.#decision.level === "RequestResponse";
        const allowsStreaming = request.allowsStreaming === true && !recordsResponse;
        const response = await core.call({ ...request, allowsStreaming, auditAnnotations: this.#annotations });
        if (recordsResponse) this.#event.responseObject = this.#copyForLog(response.object);
        return response;
      },
    };
  }

  /** Records the response status. A stream may last for hours, so it also gets a ResponseStarted event. */
  recordResponse(code: number, isStream = false): void {
    this.#event.responseStatus = { metadata: {}, code };
    // A "patch.*" annotation holds a mutating webhook's patch. The Metadata level omits these annotations, because they
    // reveal the object's contents.
    const loggedAnnotations = [...this.#annotations].filter(
      ([key]) => this.#decision.level !== "Metadata" || !key.startsWith("patch."),
    );
    this.#event.annotations = {
      ...Object.fromEntries(loggedAnnotations),
      "authorization.k8s.io/decision": code === 403 ? "forbid" : "allow",
    };
    if (isStream) this.emit("ResponseStarted");
  }

  recordFailure(error: unknown): void {
    const status = error instanceof StatusError ? error : undefined;
    const { message, reason, details, code = 500 } = status?.toStatus() ?? {};
    this.recordResponse(code);
    this.#event.responseStatus = { metadata: {}, status: "Failure", message, reason, details, code };
    this.emit("ResponseComplete");
  }

  /** Emits the ResponseComplete event. Call it once the response has been written. */
  complete(): void {
    this.emit("ResponseComplete");
  }

  emit(stage: Stage): void {
    if (this.#decision.omitStages.has(stage)) return;
    const stageTimestamp = rfc3339Micro(this.#options.clock.now());
    this.#options.write(stringifyJson({ ...this.#event, stage, stageTimestamp }));
  }

  #copyForLog(object: unknown): unknown {
    const copy: unknown = parseJson(stringifyJson(object));
    if (!this.#decision.omitManagedFields || !isRecord(copy)) return copy;
    const items = Array.isArray(copy.items) ? copy.items : [];
    for (const each of [copy, ...items])
      if (isRecord(each) && isRecord(each.metadata)) Reflect.deleteProperty(each.metadata, "managedFields");
    return copy;
  }
}

function userOf({ name, groups, uid, extra }: Identity): Record<string, unknown> {
  return { username: name, uid, groups, extra };
}

function objectRefOf(
  attributes: Exclude<Attributes, { path: string }>,
  { url }: RequestContext,
): Record<string, unknown> {
  const { resource, namespace, name, group, subresource } = attributes;
  const [, root, versionOrGroup, versionAfterGroup] = url.pathname.split("/");
  const apiVersion = root === "api" ? versionOrGroup : versionAfterGroup;
  return { resource, namespace, name, apiGroup: group === "" ? undefined : group, apiVersion, subresource };
}
