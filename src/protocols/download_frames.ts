/** The frames of a download, which let its reader tell a cut stream from a complete one. See cluster/rpc/DESIGN.md. */

export const frameType = { data: 1, heartbeat: 2, end: 3, error: 4 } as const;
const headerBytes = 5;

/** Encodes a frame: one byte for the type, four bytes for the length (big-endian), and the payload. */
export function encodeFrame(type: number, payload: Uint8Array = new Uint8Array()): Uint8Array {
  const frame = new Uint8Array(headerBytes + payload.length);
  frame[0] = type;
  new DataView(frame.buffer).setUint32(1, payload.length);
  frame.set(payload, headerBytes);
  return frame;
}

/** Above this size, copying a payload costs more than sending its header separately. */
const maxCopiedBytes = 32 * 1024;

/** Encodes a frame of data as one chunk, or as its header and the payload itself. */
export function dataFrameChunks(payload: Uint8Array): Uint8Array[] {
  if (payload.length <= maxCopiedBytes) return [encodeFrame(frameType.data, payload)];
  const header = encodeFrame(frameType.data);
  new DataView(header.buffer).setUint32(1, payload.length);
  return [header, payload];
}

export interface FramePart {
  readonly type: number;
  readonly bytes: Uint8Array;
  /** True for the last part of a frame. */
  readonly isLast: boolean;
}

/** Decodes frames. Payloads are yielded in parts as they arrive, without buffering or copying. */
export async function* decodeFrames(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<FramePart> {
  const header = new Uint8Array(headerBytes);
  let headerBytesRead = 0;
  let remainingBytes = 0;
  for await (const chunk of chunks) {
    let offset = 0;
    while (offset < chunk.length) {
      if (headerBytesRead < headerBytes) {
        const part = chunk.subarray(offset, offset + headerBytes - headerBytesRead);
        header.set(part, headerBytesRead);
        headerBytesRead += part.length;
        offset += part.length;
        if (headerBytesRead < headerBytes) break;
        remainingBytes = new DataView(header.buffer).getUint32(1);
      }
      const bytes = chunk.subarray(offset, offset + remainingBytes);
      offset += bytes.length;
      remainingBytes -= bytes.length;
      if (remainingBytes === 0) headerBytesRead = 0;
      yield { type: header[0] ?? 0, bytes, isLast: remainingBytes === 0 };
    }
  }
}

/** Yields a download's data. Throws what `errorOf` makes of an error frame, or of undefined if the stream was cut. */
export async function* downloadedData(
  chunks: AsyncIterable<Uint8Array>,
  errorOf: (serialized: unknown) => unknown,
): AsyncGenerator<Uint8Array> {
  const decoder = new TextDecoder();
  let errorJson = "";
  for await (const { type, bytes, isLast } of decodeFrames(chunks)) {
    if (type === frameType.end) return;
    if (type === frameType.data && bytes.length > 0) yield bytes;
    if (type !== frameType.error) continue;
    errorJson += decoder.decode(bytes, { stream: true });
    if (isLast) throw errorOf(JSON.parse(errorJson));
  }
  throw errorOf(undefined);
}
