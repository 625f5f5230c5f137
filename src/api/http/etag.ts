import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";

/** The hash that is used as a document's ETag. */
export function hashOf(bytes: Uint8Array): string {
  return bytesToHex(sha256(bytes)).toUpperCase();
}

/** Whether the client already has this version of the document. */
export function matchesEtag(request: Request, hash: string): boolean {
  return request.headers.get("if-none-match") === `"${hash}"`;
}

export function notModified(hash: string): Response {
  return new Response(null, { status: 304, headers: { etag: `"${hash}"`, vary: "Accept" } });
}

/**
 * Adds an ETag and `Vary: Accept` to a response. Returns a 304 instead if the client's If-None-Match has the same ETag.
 */
export async function withEtag(request: Request, response: Response): Promise<Response> {
  const bytes = new Uint8Array(await response.arrayBuffer());
  const hash = hashOf(bytes);
  if (matchesEtag(request, hash)) return notModified(hash);
  const headers = new Headers(response.headers);
  headers.set("etag", `"${hash}"`);
  headers.set("vary", "Accept");
  headers.set("cache-control", "public");
  return new Response(bytes, { status: response.status, headers });
}
