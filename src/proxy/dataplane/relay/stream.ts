import type { EndpointAddress } from "../../state.ts";

/** One TCP connection as the relay sees it: the few operations that Bun's sockets and node:net share. */
export interface Stream {
  /** Always accepts the whole chunk. If it returns false, stop writing until `drained`. */
  write(chunk: Uint8Array): boolean;
  pause(): void;
  resume(): void;
  /** Sends FIN after pending writes. The other direction stays open. */
  finish(): void;
  /** Releases the socket after pending writes. Call it when both directions have finished. */
  close(): void;
  /** Enables TCP keepalive probes after a minute of silence. */
  keepAlive(): void;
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

export interface ConnectOutcome {
  /** Returns the handlers for the stream's events. */
  opened(stream: Stream): StreamEvents;
  failed(error: Error): void;
}

export interface Listening {
  readonly port: number;
  /** Stops accepting connections. Open connections are not affected. */
  stop(): void;
}

/**
 * A TCP implementation: tcp_node.ts runs everywhere, tcp_bun.ts is faster, and thread/tcp_epoll.ts needs a dedicated
 * thread. All of them pass tcp_contract.ts.
 */
export interface TcpSockets {
  /**
   * `accept` returns the handlers for the stream's events. Getting the client's address or port costs a system call.
   * With port 0, the kernel chooses.
   */
  listen(
    address: string,
    port: number,
    accept: (stream: Stream, clientAddress: () => string, clientPort: () => number) => StreamEvents,
  ): Promise<Listening>;
  /** Calls exactly one of `opened` and `failed`, never synchronously, and neither after `cancel`. */
  connect(endpoint: EndpointAddress, outcome: ConnectOutcome): { cancel(): void };
}
