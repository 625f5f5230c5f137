import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";

/** What clients cache a document by. */
export function hashOf(bytes: Uint8Array): string {
  return bytesToHex(sha256(bytes)).toUpperCase();
}

/** The client has this very form: nothing is sent again. */
export function matchesEtag(request: Request, hash: string): boolean {
  return request.headers.get("if-none-match") === `"${hash}"`;
}

export function notModified(hash: string): Response {
  return new Response(null, { status: 304, headers: { etag: `"${hash}"`, vary: "Accept" } });
}

/** The answer under a tag by which the client can ask whether it has changed; its type depends on what the client accepts. */
export async function withEtag(request: Request, answer: Response): Promise<Response> {
  const bytes = new Uint8Array(await answer.arrayBuffer());
  const hash = hashOf(bytes);
  if (matchesEtag(request, hash)) return notModified(hash);
  const headers = new Headers(answer.headers);
  headers.set("etag", `"${hash}"`);
  headers.set("vary", "Accept");
  headers.set("cache-control", "public");
  return new Response(bytes, { status: answer.status, headers });
}
