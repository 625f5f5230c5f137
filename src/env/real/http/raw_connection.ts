import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { RawConnection } from "../../http.ts";

/**
 * Wraps a socket as a bidirectional byte stream. `head` holds the bytes that were read along with the upgrade. The end
 * of the input closes the socket, unless `allowsHalfClose` is true.
 */
export function rawConnection(socket: Duplex, head?: Uint8Array, { allowsHalfClose = false } = {}): RawConnection {
  // These streams are interactive, and Nagle's algorithm would delay a second small write by up to 40 ms.
  if (socket instanceof Socket) socket.setNoDelay(true);
  return {
    input: readChunks(socket, head, allowsHalfClose),
    write: (bytes) =>
      new Promise((done, failed) => {
        socket.write(bytes, (error) => (error ? failed(error) : done()));
      }),
    end: () => {
      socket.end();
    },
    close: () => {
      socket.destroy();
    },
  };
}

/** Yields incoming data with backpressure. Ends without an error if the socket is destroyed. */
async function* readChunks(
  socket: Duplex,
  head: Uint8Array | undefined,
  allowsHalfClose: boolean,
): AsyncGenerator<Uint8Array> {
  if (head !== undefined && head.length > 0) yield head;
  try {
    for await (const chunk of allowsHalfClose ? socket.iterator({ destroyOnReturn: false }) : socket) yield chunk;
  } catch (error) {
    if (!socket.destroyed) throw error;
  }
}
