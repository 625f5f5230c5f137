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
  const pieceByStream = { stdout: newPiece(false), stderr: newPiece(false) };
  for await (const { stream, bytes } of chunks) {
    let piece = pieceByStream[stream];
    let from = 0;
    for (let at = 0; at < bytes.length; ) {
      if (piece.stampLeft > 0) {
        const stampBytesRead = Math.min(piece.stampLeft, bytes.length - at);
        piece.stampLeft -= stampBytesRead;
        at += stampBytesRead;
        if (piece.isContinuation) from = at;
        continue;
      }
      const newlineIndex = bytes.indexOf(newline, at);
      const pieceEnd = Math.min(newlineIndex < 0 ? bytes.length : newlineIndex + 1, at + pieceBytes - piece.length);
      piece.length += pieceEnd - at;
      at = pieceEnd;
      const isLineComplete = bytes[at - 1] === newline;
      if (!isLineComplete && piece.length < pieceBytes) continue;
      piece = newPiece(!isLineComplete);
      pieceByStream[stream] = piece;
      if (isLineComplete) continue;
      yield { stream, bytes: bytes.subarray(from, at) };
      from = at;
    }
    if (from < bytes.length) yield { stream, bytes: bytes.subarray(from) };
  }
}
