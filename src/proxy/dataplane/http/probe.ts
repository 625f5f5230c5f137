/** Sends the requests of probes (see proxy/probe.ts), and checks that a port reaches this proxy. */

import type { Clock } from "../../../env/clock.ts";
import { checkUserAgent, tokenHeader, tokenHost } from "../../../wherry_api/networking/checks.ts";
import { type PodProbe, type PortProbe, type ProbeResult, probeTimeoutMs } from "../../probe.ts";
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
import { headerValue, type RouteTable } from "./routing/route_table.ts";
import type { SocketProvider } from "./transport/wire.ts";
import { Http1BackendConnection } from "./upstream/endpoint_http1.ts";
import type { ConnectCallbacks } from "./upstream/endpoints.ts";

export type ProbeResponse = ProbeResult & { readonly headers?: Headers };

export interface ProbedListener {
  readonly publicListener: PublicListener;
  readonly table: RouteTable<LiveRoute>;
}

export interface ProbeDependencies {
  readonly clock: Clock;
  readonly socketProvider: SocketProvider;
  readonly requestId: () => string;
}

export { tokenHost };

/** A body is read for this long, because many servers log an error if the client leaves before its end. */
const bodyTimeoutMs = 2000;
const maxBodyBytes = 1 << 20;

/** Only an HTTP response without the token counts against the port, because a handshake has other reasons to fail. */
export async function probePort(
  { address, port }: PortProbe,
  { publicListener }: ProbedListener,
  { clock, socketProvider, requestId }: ProbeDependencies,
): Promise<ProbeResult> {
  const token = requestId();
  const tls = publicListener.isSecure ? { tls: { serverName: tokenHost, protocols: [] } } : {};
  const connect = connectorTo({ address, port, ...tls }, socketProvider);
  const { headers } = await send(connect, requestHead(tokenHost, `/${token}`), clock, clock.monotonicMs() + 2000);
  if (headers === undefined) return { outcome: "unknown" };
  return { outcome: headerValue(headers, tokenHeader) === token ? "response" : "foreign" };
}

export async function probePod(
  { address, port, host, path }: PodProbe,
  { clock, socketProvider }: ProbeDependencies,
): Promise<ProbeResult> {
  const connect = connectorTo({ address, port }, socketProvider);
  const deadlineMs = clock.monotonicMs() + probeTimeoutMs;
  const { headers: _, ...result } = await send(connect, requestHead(host, path), clock, deadlineMs);
  return result;
}

const noPool = { connectionIdle: (idle: Http1BackendConnection) => idle.close(), connectionLost() {} };

const connectorTo =
  (target: Parameters<SocketProvider["connect"]>[0], socketProvider: SocketProvider) => (callbacks: ConnectCallbacks) =>
    socketProvider.connect(target, {
      opened: (wire) => callbacks.connected(new Http1BackendConnection(wire, noPool)),
      failed: (error) => callbacks.connectFailed(error.message),
    });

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

export function requestHead(authority: string, target: string): UpstreamRequestHead {
  const headers = ["user-agent", checkUserAgent, "accept", "*/*"];
  return { method: "GET", target, authority, headers, length: 0, upgrade: undefined };
}

/** Resolves when the response starts, or when it is clear that none will. */
export function send(
  connect: (callbacks: ConnectCallbacks) => { cancel(): void },
  head: UpstreamRequestHead,
  clock: Clock,
  deadlineMs: number,
): Promise<ProbeResponse> {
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
          switchedProtocols(_headers, _protocol, wire) {
            timer.cancel();
            wire.close();
            resolve({ outcome: "response", status: 101 });
          },
          upstreamWritable() {},
        });
        request.finish(undefined);
      },
    });
  });
}
