/** Handling common to every request: flow control, timeouts, metrics, audit events and logging of slow requests. */

import { type ProtocolSwitch, type WebSocketAccept, whenWritten } from "../../env/http.ts";
import { uuid } from "../../env/random.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { parseGoDurationMs } from "../../kinds/meta/timestamp.ts";
import { versionHeader } from "../../lib/version.ts";
import { type Attributes, isInSystemMasters } from "../authorization.ts";
import type { Identity } from "../core.ts";
import type { AdmissionTicket, FlowControl, PriorityLevelMetrics } from "../flowcontrol/flow_control.ts";
import { anonymous, unauthorizedError } from "./authentication.ts";
import { Deadlines } from "./deadlines.ts";
import type { HttpOptions } from "./options.ts";
import type { RequestContext } from "./request_context.ts";
import { parseResourcePath, type ResourcePath } from "./request_info.ts";
import { RequestMetrics } from "./request_metrics.ts";
import { attributesOf, isTrue, queryOf } from "./resource_routes.ts";
import { errorResponse } from "./respond.ts";

type UpgradeResult = WebSocketAccept | ProtocolSwitch | Response;

/** The default of kube-apiserver's --request-timeout. */
const maxTimeoutMs = 60_000;
/** A request that takes at least this long is logged as slow. */
const slowRequestMs = 1000;
const streamingSubresources = new Set(["attach", "exec", "log", "portforward", "proxy"]);

export class RequestControl {
  readonly metrics = new RequestMetrics();
  readonly #options: HttpOptions;
  readonly #deadlines: Deadlines;
  readonly #idPrefix: string;
  #idCounter = 0;

  constructor(options: HttpOptions) {
    this.#options = options;
    this.#deadlines = new Deadlines(options.clock);
    this.#idPrefix = uuid(options.random).slice(0, -12);
  }

  /**
   * Returns a request ID in UUID format: a fixed random prefix followed by a counter. Generating a fully random UUID
   * would cost more than authenticating the request.
   */
  #nextId(): string {
    this.#idCounter++;
    return this.#idPrefix + this.#idCounter.toString(16).padStart(12, "0");
  }

  begin(request: Request, peer: RequestContext["peer"]): RequestContext {
    this.metrics.recordStart();
    const clientAuditId = request.headers.get("audit-id");
    const id = clientAuditId !== null && /^[\w-]{1,64}$/.test(clientAuditId) ? clientAuditId : this.#nextId();
    const url = new URL(request.url);
    const parsedPath = url.pathname.startsWith("/api") ? parseResourcePath(url.pathname) : undefined;
    const isStream = isLongRunning(request.method, url, parsedPath);
    return { peer, url, id, parsedPath, isStream, receivedAtMs: this.#options.clock.monotonicMs() };
  }

  /** Flow control and process metrics for /metrics. */
  metricsText(): string {
    const levels = this.#options.flowControl?.metrics() ?? [];
    const { user, system } = process.cpuUsage();
    const gauge = (name: string, read: (levelMetrics: PriorityLevelMetrics) => number) => [
      `# TYPE apiserver_flowcontrol_${name} gauge`,
      ...levels.map(
        (levelMetrics) => `apiserver_flowcontrol_${name}{priority_level="${levelMetrics.level}"} ${read(levelMetrics)}`,
      ),
    ];
    const lines = [
      ...gauge("nominal_limit_seats", ({ seats }) => seats),
      ...gauge("current_executing_requests", ({ occupiedSeats }) => occupiedSeats),
      ...gauge("current_inqueue_requests", ({ queuedCount }) => queuedCount),
      "# TYPE process_cpu_seconds_total counter",
      `process_cpu_seconds_total ${(user + system) / 1e6}`,
      "# TYPE process_resident_memory_bytes gauge",
      `process_resident_memory_bytes ${process.memoryUsage.rss()}`,
    ];
    return `${lines.join("\n")}\n`;
  }

  /** Resolves to the handler's response, or to a 504 if the handler takes too long. */
  respondWithTimeout(ctx: RequestContext, request: Request, pending: Response | Promise<Response>): Promise<Response> {
    return new Promise((resolve, reject) => {
      const onTimeout = () => {
        ctx.isTimedOut = true;
        resolve(this.finish(ctx, request, errorResponse(timeoutError())));
      };
      const deadline = ctx.isStream ? undefined : this.#deadlines.add(ctx.receivedAtMs + timeoutOf(ctx), onTimeout);
      Promise.resolve(pending).then((response) => {
        if (ctx.isTimedOut) return void response.body?.cancel();
        deadline?.cancel();
        resolve(this.finish(ctx, request, response));
      }, reject);
    });
  }

  /**
   * Runs the handler of an authenticated request. With impersonation, `identity` is the impersonated user, and
   * `realIdentity` is the user who sent the request.
   */
  serve(
    ctx: RequestContext,
    request: Request,
    identity: Identity,
    handle: () => Response | Promise<Response>,
    realIdentity = identity,
  ): Response | Promise<Response> {
    const { flowControl, audit } = this.#options;
    ctx.identity = identity;
    ctx.authenticatedAtMs = this.#options.clock.monotonicMs();
    validateTimeout(ctx);
    // Members of system:masters are always exempt from flow control, so that they can repair broken FlowSchemas.
    const isExempt = flowControl === undefined || isInSystemMasters(identity);
    if (isExempt && audit === undefined) return handle();
    return this.#serveWithFlowControlAndAudit(
      ctx,
      request,
      identity,
      handle,
      realIdentity,
      isExempt ? undefined : flowControl,
    );
  }

  /** Runs the handler with flow control and auditing. Requests that need neither skip this slower path. */
  async #serveWithFlowControlAndAudit(
    ctx: RequestContext,
    request: Request,
    identity: Identity,
    handle: () => Response | Promise<Response>,
    realIdentity: Identity,
    flowControl: FlowControl | undefined,
  ): Promise<Response> {
    const { audit } = this.#options;
    const { isStream } = ctx;
    const attributes = requestAttributes(request.method, ctx, identity);
    let ticket: AdmissionTicket | undefined;
    if (flowControl) {
      const admission = flowControl.admit(attributes, { isStream });
      ticket = admission instanceof Promise ? await admission : admission;
      ctx.admittedAtMs = this.#options.clock.monotonicMs();
      ctx.flowControlUids = ticket;
    }
    const auditRecord = audit?.begin(ctx, request, attributes, realIdentity);
    try {
      const response = await handle();
      if (ctx.isTimedOut) throw timeoutError();
      if (isStream || auditRecord) {
        auditRecord?.recordResponse(response.status, isStream);
        // Release the ticket only after the response is written. Clearing `ticket` stops the `finally` block from
        // releasing it early.
        const { release } = ticket ?? {};
        ticket = undefined;
        whenWritten(response, () => {
          release?.();
          auditRecord?.complete();
        });
      }
      return response;
    } catch (error) {
      auditRecord?.recordFailure(error);
      throw error;
    } finally {
      ticket?.release();
    }
  }

  /**
   * Like `serve`, but for a protocol upgrade such as WebSocket. The request counts as in progress until its connection
   * closes.
   */
  async serveUpgrade(
    ctx: RequestContext,
    request: Request,
    identity: Identity,
    handle: () => Promise<UpgradeResult>,
    realIdentity = identity,
  ): Promise<UpgradeResult> {
    const { flowControl, audit } = this.#options;
    const attributes = requestAttributes(request.method, ctx, identity);
    const ticket =
      flowControl && !isInSystemMasters(identity) ? await flowControl.admit(attributes, { isStream: true }) : undefined;
    const auditRecord = audit?.begin(ctx, request, attributes, realIdentity);
    let response: UpgradeResult;
    try {
      response = await handle();
    } catch (error) {
      auditRecord?.recordFailure(error);
      ticket?.release();
      throw error;
    }
    auditRecord?.recordResponse(response instanceof Response ? response.status : 101, !(response instanceof Response));
    const complete = () => {
      auditRecord?.complete();
      ticket?.release();
    };
    if (response instanceof Response) complete();
    else if ("protocol" in response) {
      const { serve } = response;
      return { ...response, serve: (connection) => serve(connection).finally(complete) };
    } else {
      const { upgradeHeaders, serveRaw } = response;
      return { upgradeHeaders, serveRaw: (connection) => serveRaw(connection).finally(complete) };
    }
    return response;
  }

  /** Adds the common response headers, and records the request in the metrics and logs. */
  finish<Result extends UpgradeResult>(ctx: RequestContext, request: Request, response: Result): Result {
    const isUpgrade = !(response instanceof Response);
    if (!isUpgrade) {
      response.headers.set("audit-id", ctx.id);
      response.headers.set(versionHeader, this.#options.build.version);
      if (ctx.flowControlUids) {
        response.headers.set("x-kubernetes-pf-flowschema-uid", ctx.flowControlUids.flowSchemaUid);
        response.headers.set("x-kubernetes-pf-prioritylevel-uid", ctx.flowControlUids.priorityLevelUid);
      }
    }
    const code = isUpgrade ? 101 : response.status;
    const { clock, log } = this.#options;
    // A request that failed authentication never reached `serve`, so audit it here.
    if (code === 401 && ctx.identity === undefined && this.#options.audit) {
      const attributes = requestAttributes(request.method, ctx, anonymous);
      this.#options.audit.begin(ctx, request, attributes, anonymous)?.recordFailure(unauthorizedError());
    }
    const { servedPath, url, receivedAtMs } = ctx;
    const isStream = isUpgrade || ctx.isStream;
    const tookMs = clock.monotonicMs() - receivedAtMs;
    this.metrics.recordFinish(request.method, servedPath, isStream, code, tookMs);
    log.debug("request", { method: request.method, path: url.pathname, code });
    if (tookMs < slowRequestMs || isStream) return response;
    log.info("a request was slow", {
      method: request.method,
      path: url.pathname,
      code,
      id: ctx.id,
      user: ctx.identity?.name,
      tookMs: Math.round(tookMs),
      ...stepDurations(ctx, receivedAtMs + tookMs),
    });
    return response;
  }
}

/** The duration of each step, in milliseconds. */
function stepDurations(
  { receivedAtMs, authenticatedAtMs, admittedAtMs }: RequestContext,
  respondedAtMs: number,
): Record<string, number> {
  const authEndMs = authenticatedAtMs ?? respondedAtMs;
  const handlerStartMs = admittedAtMs ?? authEndMs;
  return {
    authenticationMs: Math.round(authEndMs - receivedAtMs),
    waitForSeatMs: Math.round(handlerStartMs - authEndMs),
    workMs: Math.round(respondedAtMs - handlerStartMs),
  };
}

function isLongRunning(method: string, url: URL, path: ResourcePath | undefined): boolean {
  if (path === undefined) return false;
  if (path.subresource !== undefined) return streamingSubresources.has(path.subresource);
  const hasWatchParameter =
    method === "GET" && url.search.includes("watch=") && isTrue(url.searchParams.get("watch") ?? "");
  return path.isLegacyWatch || hasWatchParameter;
}

/** The attributes that RBAC, FlowSchemas and audit policies match against. */
export function requestAttributes(method: string, { url, parsedPath }: RequestContext, identity: Identity): Attributes {
  return parsedPath
    ? attributesOf(parsedPath, method, queryOf(url), identity)
    : { identity, verb: method.toLowerCase(), path: url.pathname };
}

/** The request's timeout. A parameter such as `timeout=32s` can shorten it. */
function timeoutOf({ url }: RequestContext): number {
  if (!url.search.includes("timeout=")) return maxTimeoutMs;
  const requestedMs = parseTimeoutMs(url.searchParams.get("timeout") ?? "") ?? 0;
  return requestedMs === 0 ? maxTimeoutMs : Math.min(requestedMs, maxTimeoutMs);
}

/** Throws 400 if the `timeout` parameter is invalid. */
export function validateTimeout({ url }: RequestContext): void {
  if (!url.search.includes("timeout=")) return;
  const timeout = url.searchParams.get("timeout") ?? "";
  if (timeout !== "" && parseTimeoutMs(timeout) === undefined)
    throw badRequest("invalid timeout specified in the request URL");
}

function timeoutError(): StatusError {
  return new StatusError(504, "Timeout", "Timeout: request did not complete within the allotted timeout", {});
}

/** Returns undefined if the duration is invalid or negative. */
function parseTimeoutMs(text: string): number | undefined {
  const ms = parseGoDurationMs(text);
  return ms !== undefined && ms < 0 ? undefined : ms;
}
