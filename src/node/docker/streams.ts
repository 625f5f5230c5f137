import type { LogChunk } from "../container/runtime.ts";

/**
 * Splits Docker's multiplexed stream into stdout and stderr chunks. A frame is one byte of stream type, three zero
 * bytes, a four-byte length and the payload. Input is read only on demand, and payloads are not buffered.
 */
export async function* demultiplex(source: AsyncIterable<Uint8Array>): AsyncGenerator<LogChunk> {
  let header = new Uint8Array(8);
  let headerLength = 0;
  let payloadLeft = 0;
  let stream: LogChunk["stream"] = "stdout";
  for await (const chunk of source) {
    let offset = 0;
    while (offset < chunk.length) {
      if (payloadLeft === 0) {
        const byteCount = Math.min(8 - headerLength, chunk.length - offset);
        header.set(chunk.subarray(offset, offset + byteCount), headerLength);
        headerLength += byteCount;
        offset += byteCount;
        if (headerLength < 8) break;
        headerLength = 0;
        stream = header[0] === 2 ? "stderr" : "stdout";
        payloadLeft = new DataView(header.buffer).getUint32(4);
        header = new Uint8Array(8);
        continue;
      }
      const byteCount = Math.min(payloadLeft, chunk.length - offset);
      yield { stream, bytes: chunk.subarray(offset, offset + byteCount) };
      payloadLeft -= byteCount;
      offset += byteCount;
    }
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
