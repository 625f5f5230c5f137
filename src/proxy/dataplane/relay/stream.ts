import type { EndpointAddress } from "../../state.ts";

/** A TCP connection in the userspace proxy, reduced to the operations that both Bun's sockets and node:net support. */
export interface Stream {
  /**
   * Writes a chunk, buffering it if necessary. Returns false if the caller should stop writing until the `drained`
   * event.
   */
  write(chunk: Uint8Array): boolean;
  pause(): void;
  resume(): void;
  /** Sends FIN after pending writes. The other direction stays open. */
  halfClose(): void;
  /** Releases the socket after pending writes. Call it after FIN has been both sent and received. */
  close(): void;
  /** Enables TCP keepalive probes after a minute of silence. */
  enableKeepAlive(): void;
  /** Discards pending writes and sends RST. */
  reset(): void;
}

/** The events of a stream. `closed` is always the last. */
export interface StreamEvents {
  /** `chunk` is valid only during the call. Copy it to retain it. */
  data(chunk: Uint8Array): void;
  drained(): void;
  /** The peer sent FIN. It sends no more data, but may still read. */
  ended(): void;
  /** `error` is undefined after a clean close. */
  closed(error: Error | undefined): void;
}

export interface StreamConnectCallbacks {
  /** Returns the handlers for the stream's events. */
  opened(stream: Stream): StreamEvents;
  failed(error: Error): void;
}

export interface TcpListener {
  readonly port: number;
  /** Stops accepting connections. Open connections are not affected. */
  stop(): void;
}

/**
 * A TCP implementation: tcp_node.ts runs everywhere, tcp_bun.ts is faster, and thread/tcp_epoll.ts needs a dedicated
 * thread. All of them pass the tests in tcp_contract.ts.
 */
export interface TcpSockets {
  /**
   * Listens on a port, or on a free port if `port` is 0. `accept` returns the handlers for each new stream's events.
   * The client's address and port are passed as functions, because getting them costs a system call.
   */
  listen(
    address: string,
    port: number,
    accept: (stream: Stream, clientAddress: () => string, clientPort: () => number) => StreamEvents,
  ): Promise<TcpListener>;
  /** Calls exactly one of `opened` and `failed`, never synchronously, and neither after `cancel`. */
  connect(endpoint: EndpointAddress, callbacks: StreamConnectCallbacks): { cancel(): void };
}
