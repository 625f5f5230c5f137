/** Encodes and decodes WebSocket frames (RFC 6455, section 5) for a client. Does no I/O. */
export const opcodes = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

/** Encodes a masked client frame. `mask` must be four unpredictable bytes. */
export function encodeClientFrame(opcode: number, payload: Uint8Array, mask: Uint8Array): Uint8Array {
  const { length } = payload;
  const sizeBytes = length < 126 ? 0 : length < 1 << 16 ? 2 : 8;
  const start = 2 + sizeBytes + 4;
  const frame = new Uint8Array(start + length);
  const view = new DataView(frame.buffer);
  view.setUint8(0, 0x80 | opcode);
  view.setUint8(1, 0x80 | (sizeBytes === 0 ? length : sizeBytes === 2 ? 126 : 127));
  if (sizeBytes === 2) view.setUint16(2, length);
  if (sizeBytes === 8) view.setBigUint64(2, BigInt(length));
  frame.set(mask, 2 + sizeBytes);
  for (const [at, byte] of payload.entries()) frame[start + at] = byte ^ (mask[at % 4] ?? 0);
  return frame;
}

export interface ServerFrame {
  readonly opcode: number;
  /** The FIN bit: this frame ends the message. */
  readonly isLast: boolean;
  readonly payload: Uint8Array;
}

export async function* readServerFrames(input: AsyncIterable<Uint8Array>): AsyncGenerator<ServerFrame> {
  let buffered: Uint8Array = new Uint8Array();
  for await (const chunk of input) {
    const joined = new Uint8Array(buffered.length + chunk.length);
    joined.set(buffered);
    joined.set(chunk, buffered.length);
    buffered = joined;
    for (
      let range = payloadRange(buffered);
      range !== undefined && range.end <= buffered.length;
      range = payloadRange(buffered)
    ) {
      const [first = 0] = buffered;
      yield { opcode: first & 0xf, isLast: (first & 0x80) !== 0, payload: buffered.slice(range.start, range.end) };
      buffered = buffered.subarray(range.end);
    }
  }
}

/** The offsets of the first frame's payload, or undefined if its header is incomplete. */
function payloadRange(bytes: Uint8Array): { readonly start: number; readonly end: number } | undefined {
  if (bytes.length < 2) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const lengthField = view.getUint8(1) & 0x7f;
  const start = lengthField < 126 ? 2 : lengthField === 126 ? 4 : 10;
  if (bytes.length < start) return undefined;
  const length =
    lengthField < 126 ? lengthField : lengthField === 126 ? view.getUint16(2) : Number(view.getBigUint64(2));
  return { start, end: start + length };
}
