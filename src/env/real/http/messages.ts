/** Request and response handling that HTTP/1.1 and HTTP/2 share. */
import type { HttpHandler, Peer } from "../../http.ts";

/**
 * The maximum size of one socket write. TLS keeps an encrypted copy of each write until it has been sent. The size is
 * small so that these copies fit in memory even if a thousand clients stop reading.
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
 * Builds the request URL. A missing or malformed host is replaced with "localhost", which is harmless because handlers
 * use only the path and query. Throws if the path does not start with "/", because such a path would be parsed as part
 * of the host.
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
