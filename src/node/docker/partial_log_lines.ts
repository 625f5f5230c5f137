import type { LogChunk } from "../container/runtime.ts";

/** Docker splits a long log line into pieces of this size. Only the last piece ends with a newline. */
const pieceBytes = 16_384;
/** The length of a timestamp and its trailing space: "2026-12-23T03:31:15.895998857Z ". */
const timestampBytes = 31;
const newline = 10;

interface PieceState {
  /** The number of timestamp bytes that have not been read yet. */
  timestampBytesLeft: number;
  /** True if this piece continues a line. The timestamp of such a piece is dropped. */
  isContinuation: boolean;
  /** The number of bytes of the piece that have been read. */
  length: number;
}

/** Removes the extra timestamps from long lines. Docker splits such a line into pieces and timestamps each piece. */
export async function* withOneTimestampPerLine(chunks: AsyncIterable<LogChunk>): AsyncGenerator<LogChunk> {
  const newPiece = (isContinuation: boolean): PieceState => ({
    timestampBytesLeft: timestampBytes,
    isContinuation,
    length: 0,
  });
  const pieceByStream = { stdout: newPiece(false), stderr: newPiece(false) };
  for await (const { stream, bytes } of chunks) {
    let piece = pieceByStream[stream];
    let outputStart = 0;
    for (let offset = 0; offset < bytes.length;) {
      if (piece.timestampBytesLeft > 0) {
        const timestampBytesRead = Math.min(piece.timestampBytesLeft, bytes.length - offset);
        piece.timestampBytesLeft -= timestampBytesRead;
        offset += timestampBytesRead;
        if (piece.isContinuation) outputStart = offset;
        continue;
      }
      const newlineIndex = bytes.indexOf(newline, offset);
      const pieceEnd = Math.min(newlineIndex < 0 ? bytes.length : newlineIndex + 1, offset + pieceBytes - piece.length);
      piece.length += pieceEnd - offset;
      offset = pieceEnd;
      const isLineComplete = bytes[offset - 1] === newline;
      if (!isLineComplete && piece.length < pieceBytes) continue;
      piece = newPiece(!isLineComplete);
      pieceByStream[stream] = piece;
      if (isLineComplete) continue;
      yield { stream, bytes: bytes.subarray(outputStart, offset) };
      outputStart = offset;
    }
    if (outputStart < bytes.length) yield { stream, bytes: bytes.subarray(outputStart) };
  }
}
