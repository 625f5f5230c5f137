import type { ApiConnection, ApiRequest, Query } from "../../client/rest/api_connection.ts";
import { RequestTimedOut } from "../../client/rest/errors.ts";
import { parseWarningHeader } from "../../client/rest/warnings.ts";
import { abortAfter, type Clock } from "../../env/clock.ts";
import {
  bodyChunks,
  type HttpClient,
  type HttpRelay,
  joinHeaderValues,
  splitHeaderValues,
  type WebSocketClient,
  WebSocketRejected,
} from "../../env/http.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { parseJson, stringifyJson } from "../../lib/json/text.ts";
import { accountTokenPrefix, ownerTokenPrefix } from "../../wherry_api/access/names.ts";
import type { Impersonation } from "../cli.ts";
import { connectionFailure, connectionLostError, notAnApiServerError } from "./connection_errors.ts";
import type { ClusterAccess } from "./kubeconfig.ts";

export interface HttpConnectionOptions {
  readonly access: ClusterAccess;
  readonly httpClient: HttpClient;
  readonly webSocketClient: WebSocketClient;
  readonly httpRelay: HttpRelay;
  /** For example "wherry/0.1.0". The server uses the part before the slash as the default field manager. */
  readonly userAgent: string;
  /** The identity to impersonate, if any. */
  readonly as?: Impersonation | undefined;
  readonly clock: Clock;
  /** The timeout of each request, including reading the response body. 0 disables it. */
  readonly requestTimeoutMs: number;
  /** Called with each message in a response's Warning header. */
  warn(text: string): void;
}

/** Creates an API connection over HTTP or HTTPS. */
export function httpConnection({
  access,
  httpClient,
  webSocketClient,
  httpRelay,
  userAgent,
  as,
  clock,
  requestTimeoutMs,
  warn,
}: HttpConnectionOptions): ApiConnection {
  const headers: Record<string, string> = {
    "user-agent": userAgent,
    ...(as === undefined ? {} : impersonationHeaders(as)),
  };
  if (access.token !== undefined) headers.authorization = `Bearer ${access.token}`;

  const send = async (request: ApiRequest, signal: AbortSignal | undefined): Promise<Response> => {
    const url = access.server + request.path + queryString(request.query);
    let response: Response;
    try {
      response = await httpClient.fetch(url, {
        method: request.method,
        headers: {
          ...headers,
          accept: request.accept ?? "application/json",
          ...(request.body === undefined ? {} : { "content-type": request.contentType ?? "application/json" }),
        },
        tls: access.tls,
        ...(request.body === undefined ? {} : { body: encodeBody(request.body) }),
        ...(signal === undefined ? {} : { signal }),
      });
    } catch (cause) {
      if (signal?.aborted) throw cause;
      throw connectionFailure(access, cause);
    }
    for (const text of parseWarningHeader(response.headers.get("warning") ?? "")) (request.warn ?? warn)(text);
    if (!response.ok) throw errorFromResponse(request.path, response.status, await textOf(response, signal));
    return response;
  };
  const streamError = (error: unknown, signal: AbortSignal | undefined) =>
    signal?.aborted ? error : connectionLostError(access);
  const textOf = (response: Response, signal: AbortSignal | undefined) =>
    response.text().catch((error: unknown) => Promise.reject(streamError(error, signal)));
  /**
   * Converts an error response into an Error. An HTML body with a status below 500 suggests that the URL does not point
   * to an API server. Proxy subresources are exempt, because they can relay HTML from a pod or Service.
   */
  const errorFromResponse = (path: string, status: number, body: string): Error =>
    /^\s*<(!doctype|html)/i.test(body) && status < 500 && !path.includes("/proxy")
      ? notAnApiServerError(access, `it responded with a web page and HTTP status ${status}`)
      : ((status === 401 ? accessEndedError(access.token ?? "") : undefined) ?? parseStatusError(status, body));

  /** Combines a request's signal with the timeout. `mapError` returns RequestTimedOut if the timeout fired first. */
  const withTimeout = (signal: AbortSignal | undefined) => {
    if (requestTimeoutMs === 0) return { signal, mapError: (error: unknown) => error, done: () => undefined };
    const timeout = abortAfter(clock, requestTimeoutMs);
    return {
      signal: signal === undefined ? timeout.signal : AbortSignal.any([signal, timeout.signal]),
      mapError: (error: unknown) =>
        timeout.signal.aborted && signal?.aborted !== true
          ? new RequestTimedOut(access.server, requestTimeoutMs)
          : error,
      done: timeout.cancel,
    };
  };

  return {
    server: access.server,
    json: async (request, callerSignal) => {
      const { signal, mapError, done } = withTimeout(callerSignal);
      let text: string;
      try {
        text = await textOf(await send(request, signal), signal);
      } catch (error) {
        throw mapError(error);
      } finally {
        done();
      }
      try {
        return parseJson(text);
      } catch {
        throw notAnApiServerError(access, `its response to ${request.method} ${request.path} is not JSON`);
      }
    },
    stream: async (request, callerSignal) => {
      const { signal, mapError, done } = withTimeout(callerSignal);
      const fail = (error: unknown): never => {
        done();
        throw mapError(error);
      };
      const { body } = await send(request, signal).catch(fail);
      return (async function* () {
        try {
          yield* bodyChunks(body);
        } catch (error) {
          fail(streamError(error, signal));
        } finally {
          done();
        }
      })();
    },
    relay: ({ path, headers: callerHeaders, ...request }) => {
      const forwardedHeaders = new Headers(callerHeaders);
      const repeatedHeaders: Record<string, readonly string[]> = {};
      for (const name of [...forwardedHeaders.keys()])
        if (/^(authorization|impersonate-.*)$/.test(name)) forwardedHeaders.delete(name);
      for (const [name, value] of Object.entries(headers))
        if (name !== "user-agent") repeatedHeaders[name] = splitHeaderValues(value);
      return httpRelay
        .send({ ...request, url: access.server + path, headers: forwardedHeaders, repeatedHeaders, tls: access.tls })
        .catch((cause: unknown) => Promise.reject(connectionFailure(access, cause)));
    },
    webSocket: async (path, query, protocols) => {
      const url = access.server.replace(/^http/, "ws") + path + queryString(query);
      try {
        return await webSocketClient.connect(url, { protocols, headers, tls: access.tls });
      } catch (cause) {
        if (cause instanceof WebSocketRejected) throw errorFromResponse(path, cause.status, cause.body);
        throw connectionFailure(access, cause);
      }
    },
  };
}

const encodeBody = (body: unknown) =>
  body instanceof Uint8Array ? (body as Uint8Array<ArrayBuffer>) : stringifyJson(body);

/** A login takes precedence even on a server, so its owner must learn how to get rid of it. */
/** Undefined if the token is not an account's. */
function accessEndedError(token: string): StatusError | undefined {
  if (token.startsWith(ownerTokenPrefix))
    return new StatusError(
      401,
      "AccessEnded",
      "this computer's login was revoked, or is newer than the backup that the cluster was restored from. To log in again, run: wherry connect USER@SERVER",
    );
  if (!token.startsWith(accountTokenPrefix)) return undefined;
  const isLogin = token.split(".").length === 2;
  const hint = isLogin ? ", or forget this login: wherry logout" : "";
  return new StatusError(401, "AccessEnded", `your access has expired or was revoked. Ask for a new invitation${hint}`);
}

function impersonationHeaders({ user, groups, uid, extra }: Impersonation): Record<string, string> {
  return {
    "impersonate-user": user,
    ...(groups.length === 0 ? {} : { "impersonate-group": joinHeaderValues(groups) }),
    ...(uid === undefined ? {} : { "impersonate-uid": uid }),
    ...Object.fromEntries(
      Object.entries(extra).map(([key, values]) => [
        // Percent-encode the characters that are not valid in a header name. The server decodes them.
        `impersonate-extra-${encodeURIComponent(key).replace(/[()]/g, (c) => `%${c.charCodeAt(0).toString(16)}`)}`,
        joinHeaderValues(values),
      ]),
    ),
  };
}

function queryString(query: Query | undefined): string {
  if (query === undefined || query.length === 0) return "";
  return `?${query.map(([name, value]) => `${encodeURIComponent(name)}=${encodeURIComponent(value)}`).join("&")}`;
}
