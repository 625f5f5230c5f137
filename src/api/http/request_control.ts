/** Handling common to every request: flow control, timeouts, metrics, audit events and logging of slow requests. */
import { type ProtocolSwitch, type WebSocketAccept, whenWritten } from "../../env/http.ts";
import { uuid } from "../../env/random.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { durationMs } from "../../kinds/meta/timestamp.ts";
import { type Attributes, isMaster } from "../authorization.ts";
import type { Identity } from "../core.ts";
import type { Admitted, FlowControl, PriorityLevelMetrics } from "../flowcontrol/flow_control.ts";
import { anonymous, unauthorized } from "./authentication.ts";
import { Deadlines } from "./deadlines.ts";
import type { HttpOptions } from "./options.ts";
import type { RequestContext } from "./request_context.ts";
import { parseResourcePath, type ResourcePath } from "./request_info.ts";
import { RequestMetrics } from "./request_metrics.ts";
import { attributesOf, isTrue, queryOf } from "./resource_routes.ts";
import { errorResponse } from "./respond.ts";

type Upgraded = WebSocketAccept | ProtocolSwitch | Response;

/** The default of kube-apiserver's --request-timeout. */
const longestMs = 60_000;
/** Requests that take longer are logged. */
const slowMs = 1000;
const streams = new Set(["attach", "exec", "log", "portforward", "proxy"]);

export class RequestControl {
  readonly metrics = new RequestMetrics();
  readonly #options: HttpOptions;
  readonly #deadlines: Deadlines;
  readonly #idStart: string;
  #ids = 0;

  constructor(options: HttpOptions) {
    this.#options = options;
    this.#deadlines = new Deadlines(options.clock);
    this.#idStart = uuid(options.random).slice(0, -12);
  }

  /**
   * A UUID that ends in a counter, because generating a random UUID would cost more than authenticating the request.
   */
  #nextId(): string {
    this.#ids++;
    return this.#idStart + this.#ids.toString(16).padStart(12, "0");
  }

  begin(request: Request, peer: RequestContext["peer"]): RequestContext {
    this.metrics.started();
    const given = request.headers.get("audit-id");
    const id = given !== null && /^[\w-]{1,64}$/.test(given) ? given : this.#nextId();
    const url = new URL(request.url);
    const asked = url.pathname.startsWith("/api") ? parseResourcePath(url.pathname) : undefined;
    const isStream = isLong(request.method, url, asked);
    return { peer, url, id, asked, isStream, receivedMs: this.#options.clock.monotonicMs() };
  }

  /** Flow control and process metrics for /metrics. */
  metricsText(): string {
    const levels = this.#options.flowControl?.metrics() ?? [];
    const { user, system } = process.cpuUsage();
    const ofLevels = (name: string, figure: (of: PriorityLevelMetrics) => number) => [
      `# TYPE apiserver_flowcontrol_${name} gauge`,
      ...levels.map((of) => `apiserver_flowcontrol_${name}{priority_level="${of.level}"} ${figure(of)}`),
    ];
    const lines = [
      ...ofLevels("nominal_limit_seats", ({ seats }) => seats),
      ...ofLevels("current_executing_requests", ({ seated }) => seated),
      ...ofLevels("current_inqueue_requests", ({ waiting }) => waiting),
      "# TYPE process_cpu_seconds_total counter",
      `process_cpu_seconds_total ${(user + system) / 1e6}`,
      "# TYPE process_resident_memory_bytes gauge",
      `process_resident_memory_bytes ${process.memoryUsage.rss()}`,
    ];
    return `${lines.join("\n")}\n`;
  }

  /** Resolves to the handler's response, or to a 504 if it takes too long. */
  respond(ctx: RequestContext, request: Request, answering: Response | Promise<Response>): Promise<Response> {
    return new Promise((resolve, reject) => {
      const late = () => {
        ctx.isLate = true;
        resolve(this.finish(ctx, request, errorResponse(timedOut())));
      };
      const deadline = ctx.isStream ? undefined : this.#deadlines.add(ctx.receivedMs + limitOf(ctx), late);
      Promise.resolve(answering).then((response) => {
        if (ctx.isLate) return void response.body?.cancel();
        deadline?.cancel();
        resolve(this.finish(ctx, request, response));
      }, reject);
    });
  }

  /**
   * Runs the handler of an authenticated request. With impersonation, `identity` is the effective user and `caller` is
   * the real user.
   */
  serve(
    ctx: RequestContext,
    request: Request,
    identity: Identity,
    handle: () => Response | Promise<Response>,
    caller = identity,
  ): Response | Promise<Response> {
    const { flowControl, audit } = this.#options;
    ctx.identity = identity;
    ctx.authenticatedMs = this.#options.clock.monotonicMs();
    validateTimeout(ctx);
    // Administrators are exempt regardless of the FlowSchemas, so that they can always repair the configuration.
    const isExempt = flowControl === undefined || isMaster(identity);
    if (isExempt && audit === undefined) return handle();
    return this.#serveWatched(ctx, request, identity, handle, caller, isExempt ? undefined : flowControl);
  }

  /** The slow path, for requests that need flow control or auditing. */
  async #serveWatched(
    ctx: RequestContext,
    request: Request,
    identity: Identity,
    handle: () => Response | Promise<Response>,
    caller: Identity,
    flowControl: FlowControl | undefined,
  ): Promise<Response> {
    const { audit } = this.#options;
    const { isStream } = ctx;
    const asked = requestAttributes(request.method, ctx, identity);
    let admitted: Admitted | undefined;
    if (flowControl) {
      const entrance = flowControl.admit(asked, isStream);
      admitted = entrance instanceof Promise ? await entrance : entrance;
      ctx.admittedMs = this.#options.clock.monotonicMs();
      ctx.flow = admitted;
    }
    const record = audit?.begin(ctx, request, asked, caller);
    try {
      const response = await handle();
      if (ctx.isLate) throw timedOut();
      if (isStream || record) {
        record?.answered(response.status, isStream);
        const { leave } = admitted ?? {};
        admitted = undefined;
        whenWritten(response, () => {
          leave?.();
          record?.written();
        });
      }
      return response;
    } catch (error) {
      record?.failed(error);
      throw error;
    } finally {
      admitted?.leave();
    }
  }

  /** Like `serve`, for an upgrade request, which lasts until its connection closes. */
  async serveUpgrade(
    ctx: RequestContext,
    request: Request,
    identity: Identity,
    handle: () => Promise<Upgraded>,
    caller = identity,
  ): Promise<Upgraded> {
    const { flowControl, audit } = this.#options;
    const asked = requestAttributes(request.method, ctx, identity);
    const admitted = flowControl && !isMaster(identity) ? await flowControl.admit(asked, true) : undefined;
    const record = audit?.begin(ctx, request, asked, caller);
    let answer: Upgraded;
    try {
      answer = await handle();
    } catch (error) {
      record?.failed(error);
      admitted?.leave();
      throw error;
    }
    record?.answered(answer instanceof Response ? answer.status : 101, !(answer instanceof Response));
    const over = () => {
      record?.written();
      admitted?.leave();
    };
    if (answer instanceof Response) over();
    else if ("protocol" in answer) {
      const { serve } = answer;
      return { ...answer, serve: (connection) => serve(connection).finally(over) };
    } else {
      const { switchTo, serveRaw } = answer;
      return { switchTo, serveRaw: (connection) => serveRaw(connection).finally(over) };
    }
    return answer;
  }

  finish<Answer extends Upgraded>(ctx: RequestContext, request: Request, answer: Answer): Answer {
    const isSwitch = !(answer instanceof Response);
    if (!isSwitch) {
      answer.headers.set("audit-id", ctx.id);
      if (ctx.flow) {
        answer.headers.set("x-kubernetes-pf-flowschema-uid", ctx.flow.flowSchema);
        answer.headers.set("x-kubernetes-pf-prioritylevel-uid", ctx.flow.priorityLevel);
      }
    }
    const code = isSwitch ? 101 : answer.status;
    const { clock, log } = this.#options;
    // A request that failed authentication never reached `serve`, so audit it here.
    if (code === 401 && ctx.identity === undefined && this.#options.audit) {
      const asked = requestAttributes(request.method, ctx, anonymous);
      this.#options.audit.begin(ctx, request, asked, anonymous)?.failed(unauthorized());
    }
    const { path, url, receivedMs } = ctx;
    const isStream = isSwitch || ctx.isStream;
    const tookMs = clock.monotonicMs() - receivedMs;
    this.metrics.finished(request.method, path, isStream, code, tookMs);
    log.debug("request", { method: request.method, path: url.pathname, code });
    if (tookMs < slowMs || isStream) return answer;
    log.info("a request was slow", {
      method: request.method,
      path: url.pathname,
      code,
      id: ctx.id,
      user: ctx.identity?.name,
      tookMs: Math.round(tookMs),
      ...stepsOf(ctx, receivedMs + tookMs),
    });
    return answer;
  }
}

/** The duration of each step, in milliseconds. */
function stepsOf(
  { receivedMs, authenticatedMs, admittedMs }: RequestContext,
  answeredMs: number,
): Record<string, number> {
  const knownMs = authenticatedMs ?? answeredMs;
  const startedMs = admittedMs ?? knownMs;
  return {
    authenticationMs: Math.round(knownMs - receivedMs),
    waitForSeatMs: Math.round(startedMs - knownMs),
    workMs: Math.round(answeredMs - startedMs),
  };
}

function isLong(method: string, url: URL, path: ResourcePath | undefined): boolean {
  if (path === undefined) return false;
  if (path.subresource !== undefined) return streams.has(path.subresource);
  const asked = method === "GET" && url.search.includes("watch=") && isTrue(url.searchParams.get("watch") ?? "");
  return path.watch || asked;
}

/** The attributes that RBAC, FlowSchemas and audit policies match against. */
export function requestAttributes(method: string, { url, asked }: RequestContext, identity: Identity): Attributes {
  return asked
    ? attributesOf(asked, method, queryOf(url), identity)
    : { identity, verb: method.toLowerCase(), path: url.pathname };
}

/** The request's timeout. A parameter such as `timeout=32s` can shorten it. */
function limitOf({ url }: RequestContext): number {
  if (!url.search.includes("timeout=")) return longestMs;
  const wanted = waitMs(url.searchParams.get("timeout") ?? "") ?? 0;
  return wanted === 0 ? longestMs : Math.min(wanted, longestMs);
}

/** Throws 400 if the `timeout` parameter is invalid. */
export function validateTimeout({ url }: RequestContext): void {
  if (!url.search.includes("timeout=")) return;
  const asked = url.searchParams.get("timeout") ?? "";
  if (asked !== "" && waitMs(asked) === undefined) throw badRequest("invalid timeout specified in the request URL");
}

function timedOut(): StatusError {
  return new StatusError(504, "Timeout", "Timeout: request did not complete within the allotted timeout", {});
}

/** Returns undefined if the duration is invalid or negative. */
function waitMs(text: string): number | undefined {
  const ms = durationMs(text);
  return ms !== undefined && ms < 0 ? undefined : ms;
}
