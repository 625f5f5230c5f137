/**
 * Implements TCP over IPv4 with raw system calls. Forwarding a chunk takes two system calls, and connections allocate
 * no promises.
 */
import { abi } from "../../../../env/real/linux_abi.ts";
import { formatIpv4, ipv4Octets } from "../../../../lib/ipv4.ts";
import type { EndpointAddress } from "../../../state.ts";
import type { StreamConnectCallbacks, TcpListener, TcpSockets } from "../stream.ts";
import { EpollStream } from "./epoll_stream.ts";
import { EPOLLERR, EPOLLHUP, type EventLoop, type Watcher } from "./event_loop.ts";
import { resetOnClose, reuseAddress, setNoDelay, setQuickAck } from "./socket_options.ts";
import { errno, lastError, libc } from "./system_calls.ts";

const socketFlags = abi.SOCK_NONBLOCK | abi.SOCK_CLOEXEC;
/** The listen backlog. The kernel caps it at net.core.somaxconn. */
const backlog = 65_535;
/**
 * The maximum number of connections to accept per loop iteration, so that a flood of new connections does not starve
 * the open ones.
 */
const maxAccepts = 64;
/** The retry delay after accept fails for lack of descriptors or memory. Clients wait in the kernel's queue. */
const acceptRetryMs = 100;

/** A reusable `struct sockaddr_in`, into which accept4 and getsockname write an address. */
const sockaddrBuffer = new Uint8Array(abi["sizeof(struct sockaddr_in)"]);
const sockaddrView = new DataView(sockaddrBuffer.buffer);
const sockaddrLength = Int32Array.of(sockaddrBuffer.length);
/** The encoded `sockaddr_in` of each endpoint, cached because many connections use the same endpoint object. */
const sockaddrCache = new WeakMap<EndpointAddress, Uint8Array>();

function sockaddrOf(endpoint: EndpointAddress): Uint8Array {
  let encoded = sockaddrCache.get(endpoint);
  if (encoded === undefined) {
    const { address, port } = endpoint;
    encoded = new Uint8Array(sockaddrBuffer.length);
    encoded.set([abi.AF_INET, 0, port >> 8, port & 255, ...ipv4Octets(address)]);
    sockaddrCache.set(endpoint, encoded);
  }
  return encoded;
}

export function epollTcp(loop: EventLoop): TcpSockets {
  return {
    listen: async (address, port, accept) => new Listener(loop, { address, port }, accept),
    connect: (endpoint, callbacks) => new ConnectAttempt(loop, endpoint, callbacks),
  };
}

class Listener implements TcpListener, Watcher {
  readonly port: number;
  readonly #loop: EventLoop;
  readonly #accept: Parameters<TcpSockets["listen"]>[2];
  #fd = libc.socket(abi.AF_INET, abi.SOCK_STREAM | socketFlags, 0);
  #isAcceptPaused = false;

  constructor(loop: EventLoop, listenAddress: EndpointAddress, accept: Parameters<TcpSockets["listen"]>[2]) {
    this.#loop = loop;
    this.#accept = accept;
    const fd = this.#fd;
    if (fd < 0) throw lastError("create a socket");
    reuseAddress(fd);
    setNoDelay(fd);
    if (
      libc.bind(fd, sockaddrOf(listenAddress), sockaddrBuffer.length) < 0 ||
      libc.listen(fd, backlog) < 0 ||
      !loop.watch(fd, this)
    ) {
      const error = lastError(`listen on ${listenAddress.address}:${listenAddress.port}`);
      this.stop();
      throw error;
    }
    libc.getsockname(fd, sockaddrBuffer, sockaddrLength);
    this.port = sockaddrView.getUint16(2);
  }

  handleEvents(): void {
    if (this.#isAcceptPaused) return;
    for (let count = 0; count < maxAccepts; count++) {
      if (this.#fd < 0) return;
      const fd = libc.accept4(this.#fd, sockaddrBuffer, sockaddrLength, socketFlags);
      if (fd < 0) {
        if (errno() !== abi.EAGAIN) this.#loop.schedule(acceptRetryMs, this.#pauseAccepting());
        return;
      }
      this.#register(fd, sockaddrView.getUint32(4), sockaddrView.getUint16(2));
    }
    this.#loop.defer(this.#pauseAccepting());
  }

  /** Pauses accepting connections, and returns a callback that resumes it. */
  #pauseAccepting(): () => void {
    this.#isAcceptPaused = true;
    return () => {
      this.#isAcceptPaused = false;
      this.handleEvents();
    };
  }

  #register(fd: number, address: number, port: number): void {
    const client = new EpollStream(this.#loop, fd);
    const clientAddress = () => formatIpv4(address);
    if (this.#loop.watch(fd, client)) client.events = this.#accept(client, clientAddress, () => port);
    else client.reset();
  }

  stop(): void {
    if (this.#fd >= 0) this.#loop.closeDescriptor(this.#fd);
    this.#fd = -1;
  }
}

class ConnectAttempt implements Watcher {
  readonly #loop: EventLoop;
  readonly #callbacks: StreamConnectCallbacks;
  readonly #fd = libc.socket(abi.AF_INET, abi.SOCK_STREAM | socketFlags, 0);
  #isSettled = false;

  constructor(loop: EventLoop, endpoint: EndpointAddress, callbacks: StreamConnectCallbacks) {
    this.#loop = loop;
    this.#callbacks = callbacks;
    const fd = this.#fd;
    if (fd >= 0) {
      setNoDelay(fd);
      // Delay the final ACK of the TCP handshake. The proxy usually has client data to forward as soon as the
      // connection is established, so the ACK can travel with that data. This saves a packet.
      setQuickAck(fd, false);
      const isConnecting =
        libc.connect(fd, sockaddrOf(endpoint), sockaddrBuffer.length) === 0 || errno() === abi.EINPROGRESS;
      if (isConnecting && loop.watch(fd, this)) return;
    }
    const error = lastError(`connect to ${endpoint.address}:${endpoint.port}`);
    loop.defer(() => this.#fail(error));
  }

  /** Handles the first event on the connecting socket, which reports whether the connection succeeded. */
  handleEvents(eventMask: number): void {
    if (this.#isSettled) return;
    if (eventMask & (EPOLLERR | EPOLLHUP)) {
      this.#fail(new Error("the endpoint did not accept the connection"));
      return;
    }
    this.#isSettled = true;
    const backend = new EpollStream(this.#loop, this.#fd);
    this.#loop.setWatcher(this.#fd, backend);
    backend.events = this.#callbacks.opened(backend);
    // If no data was written, the delayed ACK is still pending, so send it now.
    if (!backend.hasWritten) setQuickAck(this.#fd, true);
    backend.handleEvents(eventMask);
  }

  #fail(error: Error): void {
    if (this.#isSettled) return;
    this.cancel();
    this.#callbacks.failed(error);
  }

  cancel(): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    if (this.#fd < 0) return;
    resetOnClose(this.#fd);
    this.#loop.closeDescriptor(this.#fd);
  }
}
