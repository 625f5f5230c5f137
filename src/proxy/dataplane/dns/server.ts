import type { Resolver } from "../../../dns/resolver.ts";
import { frameMessage, MessageReader } from "../../../dns/tcp_framing.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import type { Stream, StreamEvents, TcpListener, TcpSockets } from "../relay/stream.ts";
import type { UdpSocket, UdpSockets } from "../relay/udp_sockets.ts";

export interface DnsServerOptions {
  readonly tcp: TcpSockets;
  readonly udp: UdpSockets;
  readonly clock: Clock;
  readonly resolver: Resolver;
  readonly address: string;
  /** The ports to listen on. If a port is 0, the kernel chooses a free port. */
  readonly ports: { readonly udp: number; readonly tcp: number };
}

export interface DnsServer {
  readonly udpPort: number;
  readonly tcpPort: number;
  close(): void;
}

/** The maximum number of TCP connections. It can be low because few clients use TCP, and only briefly. */
const maxTcpConnections = 256;
const idleTimeoutMs = 10_000;
/** The maximum number of concurrent queries per connection. It bounds memory use: a response can be 64 KiB. */
const maxPipelinedQueries = 16;

/** Answers DNS queries on a private address, over UDP and TCP. */
export async function startDnsServer(options: DnsServerOptions): Promise<DnsServer> {
  const { udp, tcp, resolver, address, ports } = options;
  const streams = new Set<QueryStream>();
  const socket: UdpSocket = await udp.bind(address, ports.udp, {
    message(datagram, from) {
      const reply = resolver.answer(datagram, "udp", from.address);
      if (reply instanceof Promise) reply.then((bytes) => socket.send(bytes, from));
      else if (reply !== undefined) socket.send(reply, from);
    },
    // Ignore errors. They only mean that a client closed its socket before the response arrived.
    error: () => {},
  });
  let tcpListener: TcpListener;
  try {
    tcpListener = await tcp.listen(address, ports.tcp, (stream) => {
      const queryStream = new QueryStream(stream, options, () => streams.delete(queryStream));
      if (streams.size >= maxTcpConnections) queueMicrotask(() => stream.reset());
      else streams.add(queryStream);
      return queryStream;
    });
  } catch (error) {
    socket.close();
    throw error;
  }
  return {
    udpPort: socket.port,
    tcpPort: tcpListener.port,
    close() {
      socket.close();
      tcpListener.stop();
      for (const { stream } of streams) stream.reset();
    },
  };
}

/** One TCP client. Each message has a two-byte length prefix (RFC 7766). */
class QueryStream implements StreamEvents {
  readonly stream: Stream;
  readonly #options: DnsServerOptions;
  readonly #onClosed: () => void;
  readonly #closed = new AbortController();
  readonly #reader = new MessageReader();
  #lastQueryMs: number;
  #inFlight = 0;
  #hasClientHalfClosed = false;
  #isWriteBufferFull = false;
  #isPaused = false;

  constructor(stream: Stream, options: DnsServerOptions, onClosed: () => void) {
    this.stream = stream;
    this.#options = options;
    this.#onClosed = onClosed;
    this.#lastQueryMs = options.clock.monotonicMs();
    this.#closeWhenIdle();
  }

  data(chunk: Uint8Array): void {
    this.#reader.push(chunk);
    this.#processQueries();
  }

  /** Processes the buffered queries. Pauses reading if the write buffer is full or too many queries are in flight. */
  #processQueries(): void {
    if (this.#closed.signal.aborted) return;
    const isBusy = () => this.#isWriteBufferFull || this.#inFlight >= maxPipelinedQueries;
    while (!isBusy()) {
      const message = this.#reader.next();
      if (message === undefined) break;
      this.#lastQueryMs = this.#options.clock.monotonicMs();
      this.#answer(message);
    }
    if (isBusy() !== this.#isPaused) {
      this.#isPaused = !this.#isPaused;
      if (this.#isPaused) this.stream.pause();
      else this.stream.resume();
    }
    if (this.#hasClientHalfClosed && this.#inFlight === 0 && !this.#isWriteBufferFull) this.stream.close();
  }

  async #answer(message: Uint8Array): Promise<void> {
    this.#inFlight++;
    const reply = await this.#options.resolver.answer(message, "tcp");
    this.#inFlight--;
    if (this.#closed.signal.aborted) return;
    if (reply === undefined) return this.stream.reset();
    if (!this.stream.write(frameMessage(reply))) this.#isWriteBufferFull = true;
    this.#processQueries();
  }

  drained(): void {
    this.#isWriteBufferFull = false;
    this.#processQueries();
  }

  ended(): void {
    this.#hasClientHalfClosed = true;
    this.#processQueries();
  }

  closed(): void {
    this.#closed.abort();
    this.#onClosed();
  }

  async #closeWhenIdle(): Promise<void> {
    const { clock } = this.#options;
    while (!this.#closed.signal.aborted) {
      const remainingMs = this.#lastQueryMs + idleTimeoutMs - clock.monotonicMs();
      if (remainingMs <= 0) return this.stream.reset();
      await sleep(clock, remainingMs, this.#closed.signal);
    }
  }
}
