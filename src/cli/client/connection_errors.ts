/** Translates the network and TLS errors of Bun, Deno and undici into messages with a cause and a next step. */

import { ConnectionFailed } from "../../client/rest/errors.ts";
import { describeError } from "../../env/log.ts";
import { isRecord } from "../../lib/record.ts";
import type { ClusterAccess } from "./kubeconfig.ts";

/**
 * Returns pairs of an error pattern and its explanation. The patterns are tried in order against the codes and messages
 * of an error and its causes. `name` is the hostname that the server's certificate must be valid for.
 */
function explanations(name: string): readonly (readonly [RegExp, string])[] {
  return [
    [
      /ALTNAME|NotValidForName|not valid for name|Hostname\/IP does not match/i,
      `its certificate is not valid for "${name}". Start the servers with --tls-san ${name}, or use --tls-server-name kubernetes`,
    ],
    [
      /CERT_HAS_EXPIRED|CERT_NOT_YET_VALID|NotValidYet|certificate.*(expired|not yet valid)/i,
      "its certificate has expired or is not valid yet. Check the clocks of this host and of the server",
    ],
    [
      /SELF.SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER)|UnknownIssuer|BadSignature|CERT_SIGNATURE|CERT_UNTRUSTED/i,
      // On Deno, also mention expiry, because Deno uses the same error code for expired and untrusted certificates.
      `its certificate is not signed by the CA in your kubeconfig${"Deno" in globalThis ? ", or has expired or is not valid yet" : ""}. Check the address; if the cluster was re-created, get its kubeconfig with "wherry connect"`,
    ],
    [
      /ENOTFOUND|EAI_AGAIN|ESERVFAIL|getaddrinfo|no such host|failed to lookup/i,
      "its name cannot be resolved. Check the server's URL and this host's DNS settings",
    ],
    [
      /EHOSTUNREACH|ENETUNREACH|FailedToOpenSocket|no route to host|network is unreachable/i,
      "there is no route to it. Check that the host is running, and your network or VPN connection",
    ],
    [
      /ETIMEDOUT|timed out|timeout/i,
      "the connection timed out. Check that the host is running and that no firewall blocks the port",
    ],
    [
      /WRONG_VERSION_NUMBER|wrong version number|EPROTO|InvalidContentType|corrupt message|PACKET_LENGTH|UNKNOWN_CERTIFICATE_VERIFICATION/i,
      "the TLS handshake failed. Check that the port is that of the API server (6443 by default)",
    ],
    [
      /ECONNRESET|EPIPE|UND_ERR_SOCKET|ConnectionClosed|connection reset|socket hang up|closed|disconnected|Connection ended/i,
      "it closed the connection. Check that the port is that of the API server; if the server is restarting, try again",
    ],
    [
      /Malformed_HTTP|HPE_|Parse Error|does not match the HTTP/i,
      "its response is not HTTP. Check the scheme and the port of the server's URL",
    ],
  ];
}

function codesAndMessages(error: unknown): string {
  if (!(error instanceof Error) && !isRecord(error)) return String(error);
  const causes = error instanceof AggregateError ? error.errors : error.cause === undefined ? [] : [error.cause];
  const codeAndMessage = `${"code" in error ? error.code : ""} ${error.message}`;
  return [codeAndMessage, ...causes.map(codesAndMessages)].join(" ");
}

/**
 * Converts a network or TLS error into a ConnectionFailed error with an explanation. The original error is not attached
 * as the cause, because callers would then print its raw message too.
 */
export function connectionFailure({ server, tls }: ClusterAccess, error: unknown): ConnectionFailed {
  const host = server.replace(/^https?:\/\//, "");
  if (!/^https?:\/\//i.test(server) || !URL.canParse(server))
    return new ConnectionFailed(`error: "${server}" is not a valid server URL: use the form https://192.0.2.7:6443`);
  const { hostname } = new URL(server);
  const name = tls.serverName ?? hostname.replace(/^\[|\]$/g, "");
  const text = codesAndMessages(error);
  // Report an error from an HTTP proxy unchanged, because the explanations assume that the API server failed.
  const isProxyError = /\bproxy\b/i.test(text.replaceAll(hostname, "")) && !/certificate/i.test(text);
  if (/ConnectionRefused|ECONNREFUSED|refused|Unable to connect/i.test(text))
    return new ConnectionFailed(
      `The connection to the server ${host} was refused - did you specify the right host or port? Is "wherry up" running there?`,
    );
  const explanation = isProxyError ? undefined : explanations(name).find(([pattern]) => pattern.test(text))?.[1];
  return new ConnectionFailed(`Unable to connect to the server ${host}: ${explanation ?? withoutRuntimeAdvice(error)}`);
}

export function connectionLostError({ server }: ClusterAccess): ConnectionFailed {
  return new ConnectionFailed(
    `error: the connection to the server ${server} was lost before its response was complete; try again`,
  );
}

export function notAnApiServerError({ server }: ClusterAccess, symptom: string): Error {
  return new Error(`${server} does not look like a Kubernetes API server: ${symptom}. Check the server's URL and port`);
}

/** Describes the error without Bun's advice to pass `verbose: true`, which a user cannot follow. */
function withoutRuntimeAdvice(error: unknown): string {
  return describeError(error).replace(/\.? For more information, pass `verbose: true`.*/s, "");
}
