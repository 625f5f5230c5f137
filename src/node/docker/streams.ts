import type { LogChunk } from "../container/runtime.ts";

/**
 * Splits Docker's multiplexed stream into stdout and stderr chunks. A frame is one byte of stream type, three zero
 * bytes, a four-byte length and the payload. Input is read only on demand, and payloads are not buffered.
 */
export async function* demultiplex(source: AsyncIterable<Uint8Array>): AsyncGenerator<LogChunk> {
  let header = new Uint8Array(8);
  let inHeader = 0;
  let left = 0;
  let stream: LogChunk["stream"] = "stdout";
  for await (const chunk of source) {
    let at = 0;
    while (at < chunk.length) {
      if (left === 0) {
        const take = Math.min(8 - inHeader, chunk.length - at);
        header.set(chunk.subarray(at, at + take), inHeader);
        inHeader += take;
        at += take;
        if (inHeader < 8) break;
        inHeader = 0;
        stream = header[0] === 2 ? "stderr" : "stdout";
        left = new DataView(header.buffer).getUint32(4);
        header = new Uint8Array(8);
        continue;
      }
      const take = Math.min(left, chunk.length - at);
      yield { stream, bytes: chunk.subarray(at, at + take) };
      left -= take;
      at += take;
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
  let rest = "";
  for await (const chunk of source) {
    rest += decoder.decode(chunk, { stream: true });
    const lines = rest.split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) if (line.trim() !== "") yield JSON.parse(line);
  }
  if (rest.trim().endsWith("}")) yield JSON.parse(rest);
}
