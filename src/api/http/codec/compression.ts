import { parseAccept } from "./negotiate.ts";

/**
 * The minimum response size to compress, as in kube-apiserver. Compressing smaller responses is not worthwhile, because
 * most clients are on a fast network.
 */
const minBytes = 128 * 1024;
/**
 * The minimum response size to compress for Wherry's web console. It is lower, because the browser may be on a slow
 * mobile network.
 */
const minBytesForConsole = 1024;

/** Compresses the response if the client accepts gzip, and the response is long or its length is unknown. */
export function compressResponse(request: Request, response: Response): Response {
  const length = response.headers.get("content-length");
  const threshold = request.headers.has("x-wherry-console") ? minBytesForConsole : minBytes;
  // Check the length before accessing `response.body`, because the access converts a buffered response into a stream.
  if ((length !== null && Number(length) < threshold) || response.body === null) return response;
  if (!acceptsGzip(request.headers.get("accept-encoding"))) return response;
  const headers = new Headers(response.headers);
  headers.delete("content-length");
  headers.set("content-encoding", "gzip");
  headers.append("vary", "Accept-Encoding");
  return new Response(response.body.pipeThrough(new CompressionStream("gzip")), { status: response.status, headers });
}

function acceptsGzip(accepted: string | null): boolean {
  return parseAccept(accepted ?? "identity").some(
    ({ type, parameters }) => type === "gzip" && Number(parameters.q ?? 1) > 0,
  );
}
