/**
 * Implements TCP over IPv4 with raw system calls. Forwarding a chunk takes two system calls, and connections allocate
 * no promises.
 */
import { abi } from "../../../../env/real/linux_abi.ts";
import { formatIpv4, ipv4Octets } from "../../../../lib/ipv4.ts";
import type { EndpointAddress } from "../../../state.ts";
import type { ConnectOutcome, TcpListener, TcpSockets } from "../stream.ts";
import { EpollStream } from "./epoll_stream.ts";
import { type EventLoop, failed, hungUp, type Watcher } from "./event_loop.ts";
import { resetOnClose, reuseAddress, setNoDelay, setQuickAck } from "./socket_options.ts";
import { errno, lastError, system } from "./system_calls.ts";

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
const sockaddr = new Uint8Array(abi["sizeof(struct sockaddr_in)"]);
const sockaddrView = new DataView(sockaddr.buffer);
const sockaddrLength = Int32Array.of(sockaddr.length);
/** The encoded `sockaddr_in` of each endpoint, cached because many connections use the same endpoint object. */
const sockaddrs = new WeakMap<EndpointAddress, Uint8Array>();

function sockaddrOf(endpoint: EndpointAddress): Uint8Array {
  let encoded = sockaddrs.get(endpoint);
  if (encoded === undefined) {
    const { address, port } = endpoint;
    encoded = new Uint8Array(sockaddr.length);
    encoded.set([abi.AF_INET, 0, port >> 8, port & 255, ...ipv4Octets(address)]);
    sockaddrs.set(endpoint, encoded);
  }
  return encoded;
}

export function epollTcp(loop: EventLoop): TcpSockets {
  return {
    listen: async (address, port, accept) => new Listener(loop, { address, port }, accept),
    connect: (endpoint, outcome) => new ConnectAttempt(loop, endpoint, outcome),
  };
}

class Listener implements TcpListener, Watcher {
  readonly port: number;
  readonly #loop: EventLoop;
  readonly #accept: Parameters<TcpSockets["listen"]>[2];
  #fd = system.socket(abi.AF_INET, abi.SOCK_STREAM | socketFlags, 0);
  #isAcceptScheduled = false;

  constructor(loop: EventLoop, listenAddress: EndpointAddress, accept: Parameters<TcpSockets["listen"]>[2]) {
    this.#loop = loop;
    this.#accept = accept;
    const fd = this.#fd;
    if (fd < 0) throw lastError("create a socket");
    reuseAddress(fd);
    setNoDelay(fd);
    if (
      system.bind(fd, sockaddrOf(listenAddress), sockaddr.length) < 0 ||
      system.listen(fd, backlog) < 0 ||
      !loop.watch(fd, this)
    ) {
      const error = lastError(`listen on ${listenAddress.address}:${listenAddress.port}`);
      this.stop();
      throw error;
    }
    system.getsockname(fd, sockaddr, sockaddrLength);
    this.port = sockaddrView.getUint16(2);
  }

  handleEvents(): void {
    if (this.#isAcceptScheduled) return;
    for (let count = 0; count < maxAccepts; count++) {
      if (this.#fd < 0) return;
      const fd = system.accept4(this.#fd, sockaddr, sockaddrLength, socketFlags);
      if (fd < 0) {
        if (errno() !== abi.EAGAIN) this.#loop.schedule(acceptRetryMs, this.#deferAccept());
        return;
      }
      this.#register(fd, sockaddrView.getUint32(4), sockaddrView.getUint16(2));
    }
    this.#loop.defer(this.#deferAccept());
  }

  /** Pauses accepting connections, and returns a callback that resumes it. */
  #deferAccept(): () => void {
    this.#isAcceptScheduled = true;
    return () => {
      this.#isAcceptScheduled = false;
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
    if (this.#fd >= 0) this.#loop.release(this.#fd);
    this.#fd = -1;
  }
}

class ConnectAttempt implements Watcher {
  readonly #loop: EventLoop;
  readonly #outcome: ConnectOutcome;
  readonly #fd = system.socket(abi.AF_INET, abi.SOCK_STREAM | socketFlags, 0);
  #isSettled = false;

  constructor(loop: EventLoop, endpoint: EndpointAddress, outcome: ConnectOutcome) {
    this.#loop = loop;
    this.#outcome = outcome;
    const fd = this.#fd;
    if (fd >= 0) {
      setNoDelay(fd);
      // Delay the handshake's final ACK. Most clients have sent data by the time the endpoint accepts, so the ACK can
      // go with that data and save a packet.
      setQuickAck(fd, false);
      const isConnecting =
        system.connect(fd, sockaddrOf(endpoint), sockaddr.length) === 0 || errno() === abi.EINPROGRESS;
      if (isConnecting && loop.watch(fd, this)) return;
    }
    const error = lastError(`connect to ${endpoint.address}:${endpoint.port}`);
    loop.defer(() => this.#fail(error));
  }

  /** Handles the first event on the connecting socket, which reports whether the connection succeeded. */
  handleEvents(events: number): void {
    if (this.#isSettled) return;
    if (events & (failed | hungUp)) {
      this.#fail(new Error("the endpoint did not accept the connection"));
      return;
    }
    this.#isSettled = true;
    const backend = new EpollStream(this.#loop, this.#fd);
    this.#loop.setWatcher(this.#fd, backend);
    backend.events = this.#outcome.opened(backend);
    // If no data was written, the delayed ACK is still pending, so send it now.
    if (!backend.hasWritten) setQuickAck(this.#fd, true);
    backend.handleEvents(events);
  }

  #fail(error: Error): void {
    if (this.#isSettled) return;
    this.cancel();
    this.#outcome.failed(error);
  }

  cancel(): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    if (this.#fd < 0) return;
    resetOnClose(this.#fd);
    this.#loop.release(this.#fd);
  }
}
