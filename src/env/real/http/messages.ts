/** Request and response handling that HTTP/1.1 and HTTP/2 share. */
import type { HttpHandler, Peer } from "../../http.ts";

/**
 * What is written at once: each connection has an encrypted copy of its own of what its peer has not taken yet, and a thousand peers that take
 * nothing must fit into memory.
 */
export const writeChunkBytes = 64 * 1024;

/**
 * For one long answer: told of what was sent, it lets everybody else have a turn after each `pieceBytes`. A client that takes all at once would
 * keep them waiting until the last byte.
 */
export function yieldBetweenChunks(): (sentBytes: number) => Promise<void> | undefined {
  let sent = 0;
  return (sentBytes) => {
    sent += sentBytes;
    if (sent < writeChunkBytes) return undefined;
    sent = 0;
    return new Promise((resolve) => setImmediate(resolve));
  };
}

/** Whether a response's body is small enough to leave together with its head. */
export function fitsInOneWrite({ headers }: Response): boolean {
  return Number(headers.get("content-length") ?? Number.POSITIVE_INFINITY) <= writeChunkBytes;
}

/** Without its query, which may hold a command with its passwords. */
export function loggedPath(path = ""): string {
  return (path.split("?", 1)[0] ?? "").slice(0, 1000);
}

/** Only path and query matter further on; the host is what the client called us. Throws for a path that would change the host. */
export function urlOf(host: string | undefined, path: string): string {
  if (!path.startsWith("/")) throw new Error("the request path must begin with /");
  return `https://${host !== undefined && /^[\w.:[\]-]+$/.test(host) ? host : "localhost"}${path}`;
}

/** The handler's answer; 400 where no request can be made of what came: the Host is none, such as "a:99999". */
export function handleRequest(toRequest: () => Request, handler: HttpHandler, peer: Peer): Promise<Response> {
  let request: Request;
  try {
    request = toRequest();
  } catch {
    const headers = { "content-type": "text/plain", "content-length": "33" };
    return Promise.resolve(new Response("the request URL is invalid\n", { status: 400, headers }));
  }
  return handler.fetch(request, peer);
}
