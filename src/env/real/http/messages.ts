/** Request and response handling that HTTP/1.1 and HTTP/2 share. */
import type { HttpHandler, Peer } from "../../http.ts";

/**
 * The maximum size of one socket write. It is small because each connection holds an encrypted copy of its unsent data,
 * and the copies for a thousand stalled clients must fit in memory.
 */
export const writeChunkBytes = 64 * 1024;

/**
 * Returns a function to call with the size of each chunk of a long response. That function yields to the event loop
 * after every `writeChunkBytes`, so that a long response to a fast client does not starve other requests.
 */
export function createChunkYielder(): (sentBytes: number) => Promise<void> | undefined {
  let bytesSinceYield = 0;
  return (sentBytes) => {
    bytesSinceYield += sentBytes;
    if (bytesSinceYield < writeChunkBytes) return undefined;
    bytesSinceYield = 0;
    return new Promise((resolve) => setImmediate(resolve));
  };
}

/** Whether a response's body is small enough to be written together with its headers. */
export function fitsInOneWrite({ headers }: Response): boolean {
  return Number(headers.get("content-length") ?? Number.POSITIVE_INFINITY) <= writeChunkBytes;
}

/** Returns the request path for logging. Omits the query, which may contain an exec command with passwords. */
export function loggedPath(path = ""): string {
  return (path.split("?", 1)[0] ?? "").slice(0, 1000);
}

/**
 * Builds the request URL. The host is supplied by the client, and handlers use only the path and query. Throws if the
 * path does not start with "/", because it would then become part of the host.
 */
export function urlOf(host: string | undefined, path: string): string {
  if (!path.startsWith("/")) throw new Error("the request path must begin with /");
  return `https://${host !== undefined && /^[\w.:[\]-]+$/.test(host) ? host : "localhost"}${path}`;
}

/** Calls the handler. Responds with 400 if the Request cannot be constructed, as with the Host "a:99999". */
export function handleRequest(toRequest: () => Request, handler: HttpHandler, peer: Peer): Promise<Response> {
  let request: Request;
  try {
    request = toRequest();
  } catch {
    const body = "the request URL is invalid\n";
    const headers = { "content-type": "text/plain", "content-length": String(body.length) };
    return Promise.resolve(new Response(body, { status: 400, headers }));
  }
  return handler.fetch(request, peer);
}
