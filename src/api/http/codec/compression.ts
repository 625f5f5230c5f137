import { parseAccept } from "./negotiate.ts";

/** As in kube-apiserver, shorter responses are not compressed, because most clients are on a fast network. */
const leastBytes = 128 * 1024;
/** The console may be on a slow mobile network. */
const leastBytesForConsole = 1024;

/** Compresses the response if the client accepts gzip, and the response is long or its length is unknown. */
export function compressed(request: Request, answer: Response): Response {
  const length = answer.headers.get("content-length");
  const least = request.headers.has("x-wherry-console") ? leastBytesForConsole : leastBytes;
  // Check the length first, because reading `body` turns the bytes of a response into a stream.
  if ((length !== null && Number(length) < least) || answer.body === null) return answer;
  if (!takesGzip(request.headers.get("accept-encoding"))) return answer;
  const headers = new Headers(answer.headers);
  headers.delete("content-length");
  headers.set("content-encoding", "gzip");
  headers.append("vary", "Accept-Encoding");
  return new Response(answer.body.pipeThrough(new CompressionStream("gzip")), { status: answer.status, headers });
}

function takesGzip(accepted: string | null): boolean {
  return parseAccept(accepted ?? "identity").some(
    ({ type, parameters }) => type === "gzip" && Number(parameters.q ?? 1) > 0,
  );
}
