import { parseAccept } from "./negotiate.ts";

/** Shorter answers are sent as they are: the time is worth more than the bytes. */
const leastBytes = 128 * 1024;

/** The answer in gzip, where the client takes that and it is long, or so long that nobody knows its length yet. */
export function compressed(request: Request, answer: Response): Response {
  const length = answer.headers.get("content-length");
  // The length first, because reading `body` turns the bytes of a response into a stream.
  if ((length !== null && Number(length) < leastBytes) || answer.body === null) return answer;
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
