/** Sends the requests that check a domain (see proxy/probe.ts), and answers the one that checks a port. */

import type { Clock } from "../../../env/clock.ts";
import type { HttpFilter } from "../../../ingress/http_state.ts";
import { checkUserAgent } from "../../../wherry_api/networking/checks.ts";
import { type PortProbe, type ProbeResult, probeTimeoutMs, type RouteProbe } from "../../probe.ts";
import { validatedHead } from "./filters/filtered_head.ts";
import { forwardedHeaders } from "./filters/forwarded.ts";
import { changeHeaders } from "./filters/header_change.ts";
import { RequestPlan } from "./filters/plan.ts";
import type {
  Client,
  ClientEvents,
  ClientRequest,
  PublicListener,
  UpstreamRequest,
  UpstreamRequestHead,
} from "./interfaces.ts";
import type { Headers } from "./messages/fields.ts";
import type { LiveRoute } from "./routing/live_route.ts";
import { pendingRe2Load } from "./routing/pattern.ts";
import { headerValue, type RouteTable } from "./routing/route_table.ts";
import { certificateNotRequested, type SocketProvider } from "./transport/wire.ts";
import { Http1BackendConnection } from "./upstream/endpoint_http1.ts";
import type { ConnectCallbacks } from "./upstream/endpoints.ts";

interface ProbedListener {
  readonly publicListener: PublicListener;
  readonly table: RouteTable<LiveRoute>;
}

export interface ProbeDependencies {
  readonly clock: Clock;
  readonly socketProvider: SocketProvider;
  readonly requestId: () => string;
}

/** The host for which every listener returns the requested token. The name is reserved (RFC 6761). */
export const tokenHost = "wherry-check.invalid";
const tokenHeader = "wherry-check-token";
const maxEndpointsTried = 3;
/** A body is read for this long, because many servers log an error if the client leaves before its end. */
const bodyTimeoutMs = 2000;
const maxBodyBytes = 1 << 20;

/** The filters that shape the request. All others would answer in the app's place, or involve another backend. */
const shapingFilters: ReadonlySet<HttpFilter["type"]> = new Set([
  "requestHeaders",
  "rewrite",
  "nginxRewrite",
  "nginxRequestHeader",
  "stripPrefix",
  "addPrefix",
]);

export async function probeRoute(
  probe: RouteProbe,
  { table, publicListener }: ProbedListener,
  { clock, requestId }: ProbeDependencies,
): Promise<ProbeResult> {
  await pendingRe2Load();
  const found = table.findByKey(probe.host, probe.routeKey, probe.path);
  const backend = found?.match.data.backends.find(({ config }) => config.key === probe.backendKey);
  if (found === undefined || backend === undefined) return { outcome: "unknown" };
  const { match, isMatched } = found;
  const host = probe.host.replace("*", checkUserAgent) || probe.address;
  const authority =
    publicListener.port === (publicListener.isSecure ? 443 : 80) ? host : `${host}:${publicListener.port}`;
  const request: ClientRequest = { ...requestHead(authority, probe.path), host, expectsContinue: false };
  const client = silentClient(probe.address, publicListener);
  const plan = new RequestPlan(client, request, match, () => 0);
  // A rewrite is written for the paths that its route matches.
  const isApplied = ({ type }: HttpFilter) => shapingFilters.has(type) && (isMatched || !/rewrite/i.test(type));
  plan.applyFilters([...(match.route.filters ?? []), ...(backend.config.filters ?? [])].filter(isApplied));
  const headers = plan.requestChanges.reduce<Headers>(changeHeaders, forwardedHeaders(client, request, requestId));
  const head = validatedHead({ ...request, target: plan.target, authority: plan.authority, headers });
  if (head === undefined || plan.response !== undefined) return { outcome: "unknown" };

  let result: ProbeResult = { outcome: "unknown" };
  const deadlineMs = clock.monotonicMs() + probeTimeoutMs;
  // As for a visitor, an endpoint that fails is followed by the next.
  for (const endpoint of backend.balancer.endpoints.slice(0, maxEndpointsTried)) {
    const { headers: answer, ...sent } = await send((events) => endpoint.connect(events), head, clock, deadlineMs);
    const location = answer && /^30[12378]$/.test(`${sent.status}`) ? headerValue(answer, "location") : undefined;
    result = redirectsBack(location, request, client, table) ? { ...sent, outcome: "loop" } : sent;
    const { outcome } = sent;
    if (outcome === "response" || outcome === "timeout") break;
  }
  match.data.metrics.recordProbe((result.status ?? 500) < 500);
  return { ...result, traffic: match.data.metrics.recentTraffic(clock.monotonicMs()) };
}

/** Whether the proxy would answer a request for `location` with a redirect to the URL of `request`. */
function redirectsBack(location = "", request: ClientRequest, client: Client, table: RouteTable<LiveRoute>): boolean {
  const url = URL.parse(location);
  if (url === null) return false;
  const next = { ...request, host: url.hostname, authority: url.host, target: url.pathname + url.search };
  const match = table.find(next);
  if (typeof match === "string") return false;
  const plan = new RequestPlan(client, next, match, () => 0);
  plan.applyFilters((match.route.filters ?? []).filter(({ type }) => type === "nginxRedirect"));
  const scheme = client.publicListener.isSecure ? "https" : "http";
  return headerValue(plan.response?.headers ?? [], "location") === `${scheme}://${request.host}${request.target}`;
}

/** Only an HTTP response without the token counts against the port, because a handshake has other reasons to fail. */
export async function probePort(
  { address, port }: PortProbe,
  { publicListener }: ProbedListener,
  { clock, socketProvider, requestId }: ProbeDependencies,
): Promise<ProbeResult> {
  const token = requestId();
  const tls = publicListener.isSecure ? { tls: { serverName: tokenHost, protocols: [] } } : {};
  const noPool = { connectionIdle: (idle: Http1BackendConnection) => idle.close(), connectionLost() {} };
  const connect = (callbacks: ConnectCallbacks) =>
    socketProvider.connect(
      { address, port, ...tls },
      {
        opened: (wire) => callbacks.connected(new Http1BackendConnection(wire, noPool)),
        failed: (error) => callbacks.connectFailed(error.message),
      },
    );
  const { headers } = await send(connect, requestHead(tokenHost, `/${token}`), clock, clock.monotonicMs() + 2000);
  if (headers === undefined) return { outcome: "unknown" };
  return { outcome: headerValue(headers, tokenHeader) === token ? "response" : "foreign" };
}

/** Answers a request for `tokenHost`. */
export function tokenExchange(client: Client, { target }: ClientRequest): ClientEvents {
  return {
    bufferedBytes: 0,
    isGrpc: false,
    begin() {
      client.startResponse(200, [tokenHeader, /^\/(\w{1,64})$/.exec(target)?.[1] ?? "-"], 0);
      client.finish(undefined);
    },
    requestData() {},
    requestEnded() {},
    clientWritable() {},
    clientDisconnected() {},
  };
}

function requestHead(authority: string, target: string): UpstreamRequestHead {
  const headers = ["user-agent", checkUserAgent, "accept", "*/*"];
  return { method: "GET", target, authority, headers, length: 0, upgrade: undefined };
}

/** The client that the filters see. No response is sent to it. */
function silentClient(address: string, publicListener: PublicListener): Client {
  return {
    version: "1.1",
    publicListener,
    address: () => address,
    peerCertificate: () => certificateNotRequested,
    sendInformational() {},
    startResponse() {},
    send: () => true,
    finish() {},
    abort() {},
    tryRefuseStream: () => false,
    setReadingBody() {},
    switchProtocols: () => undefined,
    bufferGrew() {},
  };
}

/** Resolves when the response starts, or when it is clear that none will. */
function send(
  connect: (callbacks: ConnectCallbacks) => { cancel(): void },
  head: UpstreamRequestHead,
  clock: Clock,
  deadlineMs: number,
): Promise<ProbeResult & { readonly headers?: Headers }> {
  return new Promise((resolve) => {
    let request: UpstreamRequest | undefined;
    let bodyBytes = 0;
    const stop = (outcome: ProbeResult["outcome"]) => {
      timer.cancel();
      if (request === undefined) connecting.cancel();
      else request.cancel();
      resolve({ outcome });
    };
    let timer = clock.schedule(deadlineMs - clock.monotonicMs(), () => stop("timeout"));
    const fail = (outcome: ProbeResult["outcome"]) => {
      timer.cancel();
      resolve({ outcome });
    };
    const connecting = connect({
      connectFailed: () => fail("connectionFailed"),
      connected(connection) {
        request = connection.request(head, {
          responseStarted(status, headers) {
            resolve({ outcome: "response", status, headers });
            timer.cancel();
            timer = clock.schedule(bodyTimeoutMs, () => stop("response"));
          },
          responseData(_, from, to) {
            bodyBytes += to - from;
            if (bodyBytes > maxBodyBytes) stop("response");
          },
          responseEnded: () => timer.cancel(),
          upstreamFailed: () => fail("notHttp"),
          informationalResponse() {},
          switchedProtocols() {},
          upstreamWritable() {},
        });
        request.finish(undefined);
      },
    });
  });
}
