import type { LogChunk } from "../container/runtime.ts";

/**
 * Splits Docker's multiplexed stream into stdout and stderr chunks. A frame is one byte of stream type, three zero
 * bytes, a four-byte length and the payload. Input is read only on demand, and payloads are not buffered.
 *
 * With `joinsFrames`, consecutive payloads of one stream in a chunk become one, because each result has a cost at every
 * later step. They are moved over their headers, so the source must not use its chunks again.
 */
export async function* demultiplex(
  source: AsyncIterable<Uint8Array>,
  { joinsFrames = false } = {},
): AsyncGenerator<LogChunk> {
  const header = new Uint8Array(8);
  const headerView = new DataView(header.buffer);
  let headerLength = 0;
  let payloadLeft = 0;
  let stream: LogChunk["stream"] = "stdout";
  for await (const chunk of source) {
    let offset = 0;
    let part: { readonly stream: LogChunk["stream"]; readonly start: number; end: number } | undefined;
    while (offset < chunk.length) {
      if (payloadLeft === 0) {
        const byteCount = Math.min(8 - headerLength, chunk.length - offset);
        header.set(chunk.subarray(offset, offset + byteCount), headerLength);
        headerLength += byteCount;
        offset += byteCount;
        if (headerLength < 8) break;
        headerLength = 0;
        stream = header[0] === 2 ? "stderr" : "stdout";
        payloadLeft = headerView.getUint32(4);
        continue;
      }
      const byteCount = Math.min(payloadLeft, chunk.length - offset);
      if (joinsFrames && part?.stream === stream) {
        chunk.copyWithin(part.end, offset, offset + byteCount);
        part.end += byteCount;
      } else {
        if (part !== undefined) yield { stream: part.stream, bytes: chunk.subarray(part.start, part.end) };
        part = { stream, start: offset, end: offset + byteCount };
      }
      payloadLeft -= byteCount;
      offset += byteCount;
    }
    if (part !== undefined) yield { stream: part.stream, bytes: chunk.subarray(part.start, part.end) };
  }
}

/** Labels all output as stdout. Used for containers with a TTY, whose output is not multiplexed. */
export async function* asStdout(source: AsyncIterable<Uint8Array>): AsyncGenerator<LogChunk> {
  for await (const bytes of source) yield { stream: "stdout", bytes };
}

/** Parses a stream of JSON lines (events, pull progress). A truncated last line is dropped. */
export async function* jsonLines(source: AsyncIterable<Uint8Array>): AsyncGenerator<unknown> {
  const decoder = new TextDecoder();
  let partialLine = "";
  for await (const chunk of source) {
    partialLine += decoder.decode(chunk, { stream: true });
    const lines = partialLine.split("\n");
    partialLine = lines.pop() ?? "";
    for (const line of lines) if (line.trim() !== "") yield JSON.parse(line);
  }
  if (partialLine.trim().endsWith("}")) yield JSON.parse(partialLine);
}
