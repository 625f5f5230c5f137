import { Buffer } from "node:buffer";
import { clientKey } from "../lib/cidr/cidr_set.ts";
import { type AcceptedSocket, ignoreEvents } from "./sockets.ts";

export interface Newcomer {
  readonly socket: AcceptedSocket;
  readonly address: string;
  /** Ends the limits of a newcomer, because the connection has been identified. */
  release(): void;
}

export interface NewcomerLimits {
  readonly maxNewcomers: number;
  readonly maxNewcomersPerClient: number;
}

/** A real ClientHello is about 2 KiB with post-quantum key shares. */
const maxIncompleteBytes = 16 << 10;
/** Bounds the work for a peer that sends one byte at a time. */
const maxChunks = 128;
const maxTicks = 10;

/**
 * The connections on ports 80 and 443 that are not yet known as a visitor or as a server's. At a limit, the oldest is
 * reset instead of the newest, so that silent connections cannot keep anyone out.
 */
export class Newcomers {
  readonly #limits: NewcomerLimits;
  /** The tick at which each has arrived, oldest first. */
  readonly #all = new Map<Newcomer, number>();
  readonly #byClient = new Map<string, Set<Newcomer>>();
  #ticks = 0;

  constructor(limits: NewcomerLimits) {
    this.#limits = limits;
  }

  /** `identify` gets all bytes so far, until it has taken over the socket's events or has reset the socket. */
  add(socket: AcceptedSocket, identify: (newcomer: Newcomer, bytes: Buffer) => "incomplete" | undefined): void {
    const address = socket.address();
    const key = clientKey(address);
    const ofClient = this.#byClient.get(key) ?? new Set<Newcomer>();
    const newcomer: Newcomer = {
      socket,
      address,
      release: () => {
        socket.whenClosed = undefined;
        this.#all.delete(newcomer);
        if (ofClient.delete(newcomer) && ofClient.size === 0) this.#byClient.delete(key);
      },
    };
    this.#byClient.set(key, ofClient.add(newcomer));
    this.#all.set(newcomer, this.#ticks);
    socket.whenClosed = newcomer.release;
    let bytes = Buffer.alloc(0);
    let chunks = 0;
    socket.events = {
      ...ignoreEvents,
      data(chunk) {
        bytes = Buffer.concat([bytes, chunk]);
        if (identify(newcomer, bytes) !== "incomplete") bytes = Buffer.alloc(0);
        else if (bytes.length > maxIncompleteBytes || ++chunks > maxChunks) evict(newcomer);
      },
      ended: () => socket.close(),
    };
    if (ofClient.size > this.#limits.maxNewcomersPerClient) evictFirst(ofClient.values());
    else if (this.#all.size > this.#limits.maxNewcomers) evictFirst(this.#all.keys());
  }

  tick(): void {
    this.#ticks++;
    for (const [newcomer, arrival] of this.#all) {
      if (this.#ticks - arrival <= maxTicks) return;
      evict(newcomer);
    }
  }

  closeAll(): void {
    for (const newcomer of this.#all.keys()) evict(newcomer);
  }
}

function evict({ socket, release }: Newcomer): void {
  release();
  socket.reset();
}

function evictFirst([first]: Iterable<Newcomer>): void {
  if (first !== undefined) evict(first);
}
