import { Buffer } from "node:buffer";
import type { Client, ClientRequest } from "../interfaces.ts";
import { canonicalHeaderName } from "../messages/fields.ts";

/** The headers that the proxy sets itself, replacing any that the client sent, in any spelling. */
const proxyHeaders: ReadonlySet<string> = new Set([
  "x-request-id",
  "x-real-ip",
  "x-forwarded-for",
  "x-forwarded-host",
  "x-forwarded-port",
  "x-forwarded-proto",
  "x-forwarded-scheme",
  "x-scheme",
  "x-original-forwarded-for",
  "x-original-forwarded-host",
]);
const requestIdPattern = /^[\w\-.:=+/@]{1,128}$/;

/**
 * Returns the headers to send to a backend: the client's headers plus the headers that ingress-nginx adds by default.
 */
export function forwardedHeaders(client: Client, request: ClientRequest, newId: () => string): string[] {
  const { headers } = request;
  const forwarded: string[] = [];
  let id: string | undefined;
  let claimedForwardedFor: string | undefined;
  let claimedHost: string | undefined;
  for (let at = 0; at < headers.length; at += 2) {
    const name = headers[at] ?? "";
    const value = headers[at + 1] ?? "";
    // Fast path: all `proxyHeaders` start with "x" (character code 120), and most other headers do not.
    if (name.charCodeAt(0) !== 120 || !proxyHeaders.has(canonicalHeaderName(name))) forwarded.push(name, value);
    else if (name === "x-request-id") id = value;
    else if (name === "x-forwarded-host") claimedHost = value;
    else if (name === "x-forwarded-for")
      claimedForwardedFor = claimedForwardedFor === undefined ? value : `${claimedForwardedFor}, ${value}`;
  }
  const address = client.address();
  const scheme = client.publicListener.isSecure ? "https" : "http";
  forwarded.push(
    "x-request-id",
    id !== undefined && requestIdPattern.test(id) ? id : newId(),
    "x-real-ip",
    address,
    "x-forwarded-for",
    address,
    "x-forwarded-host",
    client.publicListener.forwardedHost ?? request.authority,
    "x-forwarded-port",
    client.publicListener.portText,
    "x-forwarded-proto",
    scheme,
    "x-forwarded-scheme",
    scheme,
    "x-scheme",
    scheme,
  );
  if (claimedForwardedFor !== undefined) forwarded.push("x-original-forwarded-for", claimedForwardedFor);
  if (claimedHost !== undefined) forwarded.push("x-original-forwarded-host", claimedHost);
  return forwarded;
}

/** Returns a generator of IDs with 32 hexadecimal digits. It fetches random bytes in batches. */
export function createRequestIdGenerator(randomBytes: (length: number) => Uint8Array): () => string {
  const digits = 32;
  let hex = "";
  let at = 0;
  return () => {
    if (at >= hex.length) {
      hex = Buffer.from(randomBytes(4096)).toString("hex");
      at = 0;
    }
    at += digits;
    return hex.slice(at - digits, at);
  };
}
