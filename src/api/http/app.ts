import { type Context, Hono } from "hono";
import type { HttpHandler, Peer, ProtocolSwitch, WebSocketAccept } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { authorize } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { WorkThrottle } from "../work_throttle.ts";
import { unauthorizedError } from "./authentication.ts";
import { negotiate } from "./codec/negotiate.ts";
import { prettyPrinted } from "./codec/pretty_json.ts";
import { Discovery } from "./discovery.ts";
import { withEtag } from "./etag.ts";
import { type HealthPath, healthCheckMetrics, healthCheckResponse, healthResponse } from "./health.ts";
import { impersonatedIdentity } from "./impersonation.ts";
import { refuseOldClientWrite } from "./old_clients.ts";
import { OpenApiRoutes } from "./openapi/routes.ts";
import { jwksResponse, openidConfigResponse } from "./openid_routes.ts";
import type { HttpContext, HttpOptions } from "./options.ts";
import { isProxyPath, serveProxy } from "./proxy/proxy.ts";
import type { RequestContext } from "./request_context.ts";
import { RequestControl, requestAttributes, validateTimeout } from "./request_control.ts";
import { attributesOf, isWatch, kindOfPath, queryOf, type ResourceRequest, serveResource } from "./resource_routes.ts";
import { errorResponse, internalError, jsonResponse, methodNotAllowed, pathNotFound, textResponse } from "./respond.ts";
import type { AuthenticatedHandler, HonoEnv, Route } from "./route.ts";
import { serveLog } from "./streams/pod_log.ts";
import { upgradePodStream, upgradeWatch } from "./streams/pod_upgrade.ts";
import { gitVersion, versionResponse } from "./version.ts";
import { addWherryRoutes } from "./wherry/routes.ts";

export interface ApiHandler extends HttpHandler {
  /** Serves an in-process request as the user `identity`. Only authentication is skipped. */
  fetchAs(identity: Identity, request: Request, peer: Peer): Promise<Response>;
}

/** Indents the response if the client requested it. */
const prettyPrint = ({ env }: Context<HonoEnv>, response: Response | Promise<Response>) =>
  prettyPrinted(env.url, response);

/** Subresources that upgrade a GET or POST to a stream to a node (see streams/pod_upgrade.ts). */
const streamSubresources = new Set(["exec", "attach", "portforward"]);

/**
 * Creates the API server's HTTP handler. The handler routes Kubernetes' paths and chooses the response format (Table,
 * partial object, YAML, aggregated discovery). All operations on objects are delegated to the ApiCore.
 */
export function createHttpHandler(httpOptions: HttpOptions): ApiHandler {
  const options: HttpContext = { ...httpOptions, throttle: new WorkThrottle(httpOptions.clock) };
  const requestControl = new RequestControl(options);
  const { metrics } = requestControl;
  const version = gitVersion(options.build);
  const discovery = new Discovery(options.kinds);
  const openApi = new OpenApiRoutes(options.kinds, discovery, version, options.clock);
  const app = new Hono<HonoEnv>({ strict: false });

  app.onError((error, context) => prettyPrint(context, toErrorResponse(error, options, context.req.header("accept"))));

  const serveAsUser = (
    { env, req: { raw } }: Context<HonoEnv>,
    caller: Identity,
    handle: (identity: Identity) => Response | Promise<Response>,
  ) => {
    const effective = effectiveUser(options, raw, caller);
    const { identity } = effective;
    const serve = () => {
      if ("rejection" in effective) throw effective.rejection;
      refuseOldClientWrite(raw, env.url, options.build.version);
      return handle(identity);
    };
    return requestControl.serve(env, raw, identity, serve, caller);
  };
  // Each route authenticates separately, because a middleware would put every request on Hono's slower dispatch path.
  const withIdentity =
    (next: (context: Context<HonoEnv>, caller: Identity | undefined) => Response | Promise<Response>): Route =>
    (context) => {
      const caller = context.env.inProcessIdentity ?? options.authenticate(context.req.raw, context.env.peer);
      return caller instanceof Promise ? caller.then((one) => next(context, one)) : next(context, caller);
    };
  /** Allows anonymous requests, but still rejects invalid credentials. */
  const allowAnonymous = (handle: Route): Route =>
    withIdentity((context, caller) => {
      if (caller) return serveAsUser(context, caller, () => handle(context));
      validateTimeout(context.env);
      return handle(context);
    });
  const authenticated = (handle: AuthenticatedHandler): Route =>
    withIdentity((context, caller) => {
      if (!caller) throw unauthorizedError();
      return serveAsUser(context, caller, (identity) => handle(context, identity));
    });
  /** Authorizes a non-resource URL by its path. */
  const authorizedByPath =
    (handle: AuthenticatedHandler): AuthenticatedHandler =>
    (context, identity) => {
      const { req, env } = context;
      authorize(options.authorizer, { identity, verb: req.method.toLowerCase(), path: env.url.pathname });
      return handle(context, identity);
    };
  const addGetRoute = (path: string, handle: AuthenticatedHandler) =>
    app.get(path, authenticated(authorizedByPath(handle)));
  /**
   * Registers a GET route that first reloads the kinds from the stored CRDs. This guarantees that a CRD appears in
   * discovery as soon as a client sees it as Established.
   */
  const addGetRouteWithFreshKinds = (path: string, handle: AuthenticatedHandler) =>
    addGetRoute(path, async (context, identity) => {
      await refreshKinds(options);
      return handle(context, identity);
    });

  const health = (path: HealthPath) =>
    allowAnonymous((context) => healthResponse(path, context.env.url, options.checks ?? []));
  for (const path of ["healthz", "livez", "readyz"] as const) {
    app.get(`/${path}`, health(path));
    addGetRoute(`/${path}/:check{.+}`, async ({ req }) => {
      const check = req.param("check") ?? "";
      return (await healthCheckResponse(path, check, options.checks ?? [])) ?? pathNotFound();
    });
  }
  app.get(
    "/version",
    allowAnonymous(() => versionResponse(options.build)),
  );

  addWherryRoutes(app, options, authenticated);

  addGetRoute("/metrics", async () =>
    textResponse(200, metrics.text(version) + requestControl.metricsText() + ((await options.metrics?.()) ?? "")),
  );
  addGetRoute("/metrics/slis", async () => textResponse(200, await healthCheckMetrics(options.checks ?? [])));
  addGetRoute("/.well-known/openid-configuration", (context) => openidConfigResponse(options, context.env.url.host));
  addGetRoute("/openid/v1/jwks", () => jwksResponse(options));
  const acceptHeaderOf = (context: Context<HonoEnv>) => context.req.header("accept") ?? null;
  /**
   * Finishes a discovery response. Aggregated discovery gets an ETag, because clients request it before almost every
   * command.
   */
  const discoveryResponse = (context: Context<HonoEnv>, response: Response | Promise<Response>) =>
    Promise.resolve(response).then((resolved) =>
      resolved.headers.get("content-type")?.includes("as=")
        ? withEtag(context.req.raw, resolved)
        : prettyPrint(context, resolved),
    );
  addGetRouteWithFreshKinds("/api", (context) =>
    discoveryResponse(context, discovery.core(acceptHeaderOf(context), context.env.url.host)),
  );
  const { aggregator } = options;
  addGetRouteWithFreshKinds("/apis", (context) => {
    const local = discovery.groups(acceptHeaderOf(context));
    return discoveryResponse(context, aggregator?.withGroups(local) ?? local);
  });
  addGetRouteWithFreshKinds("/apis/:group", (context) => {
    const name = context.req.param("group") ?? "";
    const local = discovery.group(name);
    return prettyPrint(context, aggregator?.withVersions(name, local) ?? local);
  });
  addGetRoute("/api/:version", (context) =>
    prettyPrint(context, discovery.resources("", context.req.param("version") ?? "")),
  );
  addGetRouteWithFreshKinds("/apis/:group/:version", async (context, identity) => {
    const group = context.req.param("group") ?? "";
    const version = context.req.param("version") ?? "";
    const extension = aggregator?.find(group, version);
    if (!extension || discovery.kindsOf(group, version))
      return prettyPrint(context, discovery.resources(group, version));
    return expectResponse(await aggregator?.proxy(extension, context.req.raw, identity, context.env.peer));
  });
  addGetRouteWithFreshKinds("/openapi/v2", async (context) =>
    openApi.v2(context.req.raw, await aggregator?.definitions()),
  );
  addGetRouteWithFreshKinds("/openapi/v3", () => aggregator?.withOpenApi(openApi.index()) ?? openApi.index());
  addGetRouteWithFreshKinds("/openapi/v3/*", async (context, identity) => {
    const path = context.env.url.pathname.slice("/openapi/v3/".length);
    const local = await openApi.document(path, context.req.raw);
    const extension = local.status === 404 ? aggregator?.findByDocumentPath(path) : undefined;
    if (!extension) return local;
    return expectResponse(await aggregator?.proxy(extension, context.req.raw, identity, context.env.peer));
  });
  addGetRoute("/", (context) => prettyPrint(context, jsonResponse(200, { paths: rootPaths(discovery) })));
  const resourceRoute = authenticated(async (context, identity) => {
    const { env, req } = context;
    let resource = resolveResourceRequest(options, req.raw, env, identity);
    if (!resource) {
      authorizeUnknownResource(options, req.raw, env, identity);
      await refreshKinds(options);
      resource = resolveResourceRequest(options, req.raw, env, identity);
    }
    if (!resource) return expectResponse(await forwardToAggregator(options, req.raw, env, identity));
    env.servedPath = resource.path;
    return serveResourceRequest(env.auditedCore ? { ...options, core: env.auditedCore } : options, resource, env.peer);
  });
  app.all("/api/*", resourceRoute);
  app.all("/apis/*", resourceRoute);
  app.notFound(authenticated(authorizedByPath(pathNotFound)));

  const upgrade = async (request: Request, ctx: RequestContext) => {
    const { peer } = ctx;
    const caller = await options.authenticate(request, peer);
    if (caller === undefined) throw unauthorizedError();
    const effective = effectiveUser(options, request, caller);
    const { identity } = effective;
    return requestControl.serveUpgrade(
      ctx,
      request,
      identity,
      async () => {
        if ("rejection" in effective) throw effective.rejection;
        const resource = resolveResourceRequest(options, request, ctx, identity);
        if (!resource) {
          authorizeUnknownResource(options, request, ctx, identity);
          return forwardToAggregator(options, request, ctx, identity);
        }
        ctx.servedPath = resource.path;
        if (isProxyPath(resource.path)) return serveProxy(options, resource, peer);
        const isWatchRequest = isWatch(request.method, resource.path, queryOf(ctx.url));
        return isWatchRequest ? upgradeWatch(options, resource) : upgradePodStream(options, resource);
      },
      caller,
    );
  };

  return {
    fetch(request, peer) {
      const ctx = requestControl.begin(request, peer);
      return requestControl.respondWithTimeout(ctx, request, app.fetch(request, ctx));
    },
    fetchAs(identity, request, peer) {
      const ctx = requestControl.begin(request, peer);
      ctx.inProcessIdentity = identity;
      return requestControl.respondWithTimeout(ctx, request, app.fetch(request, ctx));
    },
    async upgrade(request, peer): Promise<WebSocketAccept | ProtocolSwitch | Response> {
      const ctx = requestControl.begin(request, peer);
      const response = await upgrade(request, ctx).catch((error: unknown) => toErrorResponse(error, options));
      return requestControl.finish(ctx, request, response);
    },
  };
}

/**
 * Applies impersonation. If impersonation is forbidden, returns the error together with the real user, so that the
 * attempt can be audited.
 */
function effectiveUser(
  { authorizer }: HttpOptions,
  request: Request,
  caller: Identity,
): { readonly identity: Identity } | { readonly identity: Identity; readonly rejection: unknown } {
  try {
    return { identity: impersonatedIdentity(request, caller, authorizer) };
  } catch (rejection) {
    return { identity: caller, rejection };
  }
}

const refreshTimeoutMs = 1_000;

/**
 * Reloads the kinds from the stored CRDs. If the store does not respond in time, the request continues with the kinds
 * that are already known.
 */
function refreshKinds({ refreshKinds: refresh, clock, log }: HttpOptions): Promise<void> | undefined {
  if (!refresh) return undefined;
  return new Promise((resolve) => {
    const timer = clock.schedule(refreshTimeoutMs, resolve);
    refresh()
      .catch((error: unknown) => log.warn("custom resources may be out of date", { error: describeError(error) }))
      .finally(() => {
        timer.cancel();
        resolve();
      });
  });
}

function resolveResourceRequest(
  options: HttpOptions,
  request: Request,
  { url, parsedPath: path }: RequestContext,
  identity: Identity,
): ResourceRequest | undefined {
  const kind = path && kindOfPath(options, path);
  return kind ? { request, url, path, kind, identity } : undefined;
}

/** Authorizes a request for an unknown resource, so that only authorized clients learn that it does not exist. */
function authorizeUnknownResource(
  options: HttpOptions,
  { method }: Request,
  ctx: RequestContext,
  identity: Identity,
): void {
  authorize(options.authorizer, requestAttributes(method, ctx, identity));
}

/** Forwards a request for an unknown resource to the aggregated API server of its group, or returns 404. */
async function forwardToAggregator(
  options: HttpOptions,
  request: Request,
  { parsedPath: path, peer }: RequestContext,
  identity: Identity,
): Promise<Response | ProtocolSwitch> {
  const extension = path && options.aggregator?.find(path.group, path.version);
  return extension && options.aggregator
    ? options.aggregator.proxy(extension, request, identity, peer)
    : pathNotFound();
}

/** Narrows the result of a non-upgrade request, which must not be a protocol switch. */
function expectResponse(response: Response | ProtocolSwitch | undefined): Response {
  if (response === undefined) return pathNotFound();
  if (response instanceof Response) return response;
  throw new StatusError(
    502,
    "InternalError",
    "the upstream server switched protocols although no upgrade was requested",
  );
}

async function serveResourceRequest(options: HttpContext, resource: ResourceRequest, peer: Peer): Promise<Response> {
  const { plural, group, subresource } = resource.path;
  if (isProxyPath(resource.path)) return expectResponse(await serveProxy(options, resource, peer));
  if (group === "" && plural === "pods" && subresource !== undefined) {
    const { request, path, identity } = resource;
    if (subresource === "log" && request.method === "GET") return serveLog(options, resource);
    if (subresource === "log" || streamSubresources.has(subresource)) {
      authorize(options.authorizer, attributesOf(path, request.method, {}, identity));
      if (subresource === "log") throw methodNotAllowed();
      throw badRequest("Upgrade request required: this is a stream, open it as a WebSocket");
    }
  }
  return serveResource(options, resource);
}

function toErrorResponse(error: unknown, { log, kinds }: HttpOptions, accept?: string): Response {
  const protobufKinds = negotiate(accept ?? null)?.format === "protobuf" ? kinds : undefined;
  if (error instanceof StatusError) return errorResponse(error, protobufKinds);
  log.error("a request failed unexpectedly", { error: describeError(error) });
  return errorResponse(internalError(), protobufKinds);
}

function rootPaths(discovery: Discovery): string[] {
  const groups = discovery.groupVersions().map(({ group, version }) => {
    return group === "" ? `/api/${version}` : `/apis/${group}/${version}`;
  });
  const fixed = [
    "/.well-known/openid-configuration",
    "/api",
    "/apis",
    "/healthz",
    "/livez",
    "/metrics",
    "/metrics/slis",
    "/openapi/v2",
    "/openapi/v3",
    "/openid/v1/jwks",
    "/readyz",
    "/version",
  ];
  return [...fixed, ...groups].sort();
}
