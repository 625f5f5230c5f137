/**
 * Sends HTTP requests over a tunnel, one stream per request. Request bodies are buffered, and response bodies are
 * streamed.
 */
import { z } from "zod";
import { pullStream } from "../../api/http/streams/pull_stream.ts";
import { notifyWritten, setResponseAborter } from "../../env/http.ts";
import type { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import type { TunnelStream } from "../../protocols/tunnel/tunnel_stream.ts";

const HeaderList = z.array(z.tuple([z.string(), z.string()]));

export const HttpStreamHeader = z.object({
  /** The handler for the request. Servers handle "api", and agents handle "kubelet" and "volumes". */
  type: z.enum(["api", "kubelet", "volumes"]),
  method: z.string(),
  /** The path, including the query string. */
  path: z.string().startsWith("/"),
  headers: HeaderList,
});
export type HttpStreamHeader = z.infer<typeof HttpStreamHeader>;

const ResponseHead = z.object({ status: z.int().min(200).max(599), headers: HeaderList });

/**
 * The maximum request body size. It is higher than the API server's limit, so that a slightly oversized body still
 * reaches the API server, which rejects it with its usual error.
 */
const maxRequestBytes = 4 * 1024 * 1024;
/** A response up to this length is sent in a single write, which also ends the stream. */
const maxBufferedResponseBytes = 64 * 1024;
const bodylessStatuses: ReadonlySet<number> = new Set([204, 205, 304]);

export type TunnelRequestInit = Pick<RequestInit, "method" | "headers" | "body" | "signal">;

/**
 * Like fetch, but through a tunnel. The request body must be a string or bytes. Reading the response body throws if it
 * is truncated.
 */
export async function fetchViaTunnel(
  tunnel: Tunnel,
  type: HttpStreamHeader["type"],
  path: string,
  { method = "GET", headers, body, signal }: TunnelRequestInit,
): Promise<Response> {
  signal?.throwIfAborted();
  const bytes = typeof body === "string" ? Buffer.from(body) : (body ?? new Uint8Array());
  if (!(bytes instanceof Uint8Array))
    throw new TypeError("Cannot send this body: only strings and bytes are supported");
  const stream = tunnel.open({ type, method, path, headers: [...new Headers(headers)] });
  const cancel = () => {
    signal?.removeEventListener("abort", cancel);
    stream.reset("the request was cancelled");
  };
  signal?.addEventListener("abort", cancel);
  // A write error need not be rethrown, because `stream.peerReply` below rejects in that case too.
  stream.writeLast(bytes).catch(cancel);
  try {
    const reply = ResponseHead.parse(await stream.peerReply);
    if (bodylessStatuses.has(reply.status)) {
      cancel();
      return new Response(null, reply);
    }
    return new Response(
      pullStream({ source: stream.chunks(), encode: (chunk) => chunk.bytes, release: cancel }),
      reply,
    );
  } catch (error) {
    cancel();
    throw error;
  }
}

/** Serves a stream that `fetchViaTunnel` opened. `origin` is prepended to the path to form the request's URL. */
export async function serveHttpStream(
  { method, path, headers }: HttpStreamHeader,
  stream: TunnelStream,
  origin: string,
  handle: (request: Request) => Promise<Response>,
): Promise<void> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const { bytes } of stream.chunks()) {
    length += bytes.length;
    if (length > maxRequestBytes) throw new Error(`the request body is longer than ${maxRequestBytes} bytes`);
    chunks.push(bytes);
  }
  const body = length === 0 ? null : Buffer.concat(chunks);
  const response = await handle(new Request(origin + path, { method, headers, body, signal: stream.signal }));
  try {
    const isShort =
      Number(response.headers.get("content-length") ?? Number.POSITIVE_INFINITY) <= maxBufferedResponseBytes;
    await (isShort ? sendBuffered(response, stream) : sendStreamed(response, stream));
  } finally {
    notifyWritten(response);
  }
}

const responseHeadOf = ({ status, headers }: Response) => ({ status, headers: [...headers] });

async function sendBuffered(response: Response, stream: TunnelStream): Promise<void> {
  const bytes = new Uint8Array(await response.arrayBuffer());
  stream.reply(responseHeadOf(response));
  await stream.writeLast(bytes);
}

async function sendStreamed(response: Response, stream: TunnelStream): Promise<void> {
  const reader = response.body?.getReader();
  const cancel = () => void reader?.cancel().catch(() => undefined);
  stream.signal.addEventListener("abort", cancel, { once: true });
  setResponseAborter(response, () => stream.reset("the client does not read the response"));
  try {
    stream.reply(responseHeadOf(response));
    while (reader !== undefined && !stream.signal.aborted) {
      const { done, value } = await reader.read();
      if (done) return;
      await stream.write(value);
    }
  } finally {
    cancel();
  }
}
