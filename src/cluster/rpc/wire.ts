/**
 * The response formats of node RPC. Ordinary operations use newline-delimited JSON, and downloads use binary frames.
 * See DESIGN.md.
 */
import { z } from "zod";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";

/** How often a node sends a heartbeat while its handler has nothing else to send. */
export const heartbeatMs = 5000;
/** How long a caller waits for the next byte before it fails the call. */
export const idleTimeoutMs = 30_000;

const SerializedError = z.object({
  code: z.number(),
  reason: z.string(),
  message: z.string(),
  /** What the error is about, such as the node that could not be reached. */
  details: z.object({ name: z.string() }).optional(),
});
type SerializedError = z.infer<typeof SerializedError>;

/**
 * One line of an operation's response. A caller ignores unknown message types, so that later releases can add types.
 */
const Message = z.object({ type: z.string(), value: z.unknown().optional() });
export type Message = z.infer<typeof Message>;

export function serializeError(error: unknown): SerializedError {
  if (!(error instanceof StatusError)) return { code: 500, reason: "InternalError", message: describeError(error) };
  const { code, reason, message, details } = error;
  return { code, reason, message, ...(details?.name && { details: { name: details.name } }) };
}

export function deserializeError(value: unknown): StatusError {
  const { code, reason, message, details } = SerializedError.parse(value);
  return new StatusError(code, reason, message, details);
}

export const encodeMessage = (type: "progress" | "heartbeat" | "result" | "error", value?: unknown): Uint8Array =>
  new TextEncoder().encode(`${JSON.stringify({ type, value })}\n`);

/** Decodes newline-delimited JSON messages. An incomplete last line is dropped. */
export async function* decodeMessages(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Message> {
  const decoder = new TextDecoder();
  let partialLine = "";
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = partialLine + lines[0];
    partialLine = lines.pop() ?? "";
    for (const line of lines) yield Message.parse(JSON.parse(line));
  }
}
