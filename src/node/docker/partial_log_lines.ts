import type { LogChunk } from "../container/runtime.ts";

/** Docker splits longer lines into pieces of this size. Only the last piece ends with a newline. */
const pieceBytes = 16_384;
/** The length of a timestamp and its trailing space: "2026-12-23T03:31:15.895998857Z ". */
const stampBytes = 31;
const newline = 10;

interface PieceState {
  /** The number of timestamp bytes that have not been read yet. */
  stampLeft: number;
  /** True if this piece continues a line, so its timestamp is dropped. */
  isContinuation: boolean;
  /** The number of bytes of the piece that have been read. */
  length: number;
}

/** Removes the extra timestamps from long lines. Docker splits such a line into pieces and timestamps each piece. */
export async function* withOneTimestampPerLine(chunks: AsyncIterable<LogChunk>): AsyncGenerator<LogChunk> {
  const newPiece = (isContinuation: boolean): PieceState => ({ stampLeft: stampBytes, isContinuation, length: 0 });
  const lines = { stdout: newPiece(false), stderr: newPiece(false) };
  for await (const { stream, bytes } of chunks) {
    let line = lines[stream];
    let from = 0;
    for (let at = 0; at < bytes.length; ) {
      if (line.stampLeft > 0) {
        const taken = Math.min(line.stampLeft, bytes.length - at);
        line.stampLeft -= taken;
        at += taken;
        if (line.isContinuation) from = at;
        continue;
      }
      const end = bytes.indexOf(newline, at);
      const stop = Math.min(end < 0 ? bytes.length : end + 1, at + pieceBytes - line.length);
      line.length += stop - at;
      at = stop;
      const isComplete = bytes[at - 1] === newline;
      if (!isComplete && line.length < pieceBytes) continue;
      line = newPiece(!isComplete);
      lines[stream] = line;
      if (isComplete) continue;
      yield { stream, bytes: bytes.subarray(from, at) };
      from = at;
    }
    if (from < bytes.length) yield { stream, bytes: bytes.subarray(from) };
  }
}
