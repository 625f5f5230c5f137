/** Forwards a request to another server. Used by the proxy subresources and aggregated APIs. */

import { removeHopByHopHeaders, splice, wantsUpgrade } from "../../../env/hop_by_hop.ts";
import type { HttpRelay, ProtocolSwitch, RelayedRequest, RelayedResponse } from "../../../env/http.ts";
import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";

export interface UpstreamRequest {
  /** The full upstream URL, such as "http://10.42.0.7:8080/a?b=c". */
  readonly url: string;
  readonly tls?: RelayedRequest["tls"];
  /** The client's address. */
  readonly clientAddress: string;
  /** Headers to add. They replace the client's headers with the same names. */
  readonly headers?: readonly (readonly [string, string])[];
  /**
   * The X-Remote-* identity headers for an upstream that trusts them. The client's own X-Remote-* headers are dropped.
   */
  readonly identityHeaders?: Readonly<Record<string, readonly string[]>>;
  /** Modifies the response, unless it is a protocol switch. */
  readonly rewrite?: (response: RelayedResponse) => RelayedResponse | Promise<RelayedResponse>;
}

/**
 * Forwards the request and returns the upstream's response. Throws StatusError 503, with Kubernetes' message, if the
 * upstream is unreachable.
 */
export async function reverseProxy(
  relay: HttpRelay,
  request: Request,
  upstream: UpstreamRequest,
): Promise<Response | ProtocolSwitch> {
  const isGetOrHead = request.method === "GET" || request.method === "HEAD";
  // Reject a GET or HEAD that has a body. The Fetch API gives no access to that body, so it cannot be forwarded. The
  // upstream would see the headers that announce a body, and wait for it forever.
  if (
    isGetOrHead &&
    (Number(request.headers.get("content-length") ?? 0) > 0 || request.headers.has("transfer-encoding"))
  )
    throw badRequest(`a ${request.method} request with a body cannot be proxied: send it as a POST`);
  const upgrade = wantsUpgrade(request) ? request.headers.get("upgrade") : null;
  const headers = forwardedHeaders(request.headers, upstream);
  if (upgrade !== null) {
    headers.set("connection", "Upgrade");
    headers.set("upgrade", upgrade);
  }
  let response: RelayedResponse;
  try {
    const { method, signal } = request;
    const body = isGetOrHead ? null : request.body;
    const { url, tls, identityHeaders } = upstream;
    const optionalFields = {
      ...(tls === undefined ? {} : { tls }),
      // The relay sends `repeatedHeaders` as one line per value, instead of joining the values with commas.
      ...(identityHeaders === undefined ? {} : { repeatedHeaders: identityHeaders }),
    };
    response = await relay.send({ url, method, headers, body, signal, ...optionalFields });
  } catch (error) {
    throw new StatusError(
      503,
      "ServiceUnavailable",
      `error trying to reach service: ${error instanceof Error ? error.message : String(error)}`,
      undefined,
      error,
    );
  }
  const { upgradedConnection } = response;
  // After the 101 response, bytes are copied in both directions.
  if (upgradedConnection)
    return { upgradeHeaders: response.headers, serveRaw: (connection) => splice(connection, upgradedConnection) };
  const { status, headers: responseHeaders, body } = upstream.rewrite ? await upstream.rewrite(response) : response;
  removeHopByHopHeaders(responseHeaders);
  // A 1xx status cannot be a final response.
  if (status < 200 || status > 599) {
    await body?.cancel();
    throw new StatusError(502, "InternalError", `error trying to reach service: it responded with status ${status}`);
  }
  const hasNoBody = status === 204 || status === 205 || status === 304;
  return new Response(hasNoBody ? null : body, { status, headers: responseHeaders });
}

function forwardedHeaders(original: Headers, { headers = [], clientAddress }: UpstreamRequest): Headers {
  const forwarded = new Headers(original);
  removeHopByHopHeaders(forwarded);
  // Credentials and identity headers are for this server and must not reach the upstream.
  for (const name of [...forwarded.keys()])
    if (/^(authorization|host|expect|impersonate-.*|x-remote-.*)$/.test(name)) forwarded.delete(name);
  const protocols = forwarded.get("sec-websocket-protocol")?.split(",") ?? [];
  const protocolsWithoutToken = protocols.filter(
    (offer) => !offer.trim().startsWith("base64url.bearer.authorization.k8s.io."),
  );
  if (protocolsWithoutToken.length < protocols.length) {
    if (protocolsWithoutToken.length === 0) forwarded.delete("sec-websocket-protocol");
    else forwarded.set("sec-websocket-protocol", protocolsWithoutToken.join(","));
  }
  const existingForwardedFor = forwarded.get("x-forwarded-for");
  forwarded.set(
    "x-forwarded-for",
    existingForwardedFor === null ? clientAddress : `${existingForwardedFor}, ${clientAddress}`,
  );
  for (const [name] of headers) forwarded.delete(name);
  for (const [name, value] of headers) forwarded.append(name, value);
  return forwarded;
}
