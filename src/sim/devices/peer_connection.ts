import type { Clock, Timer } from "../../env/clock.ts";
import type { SeededRandom } from "../random.ts";

/**
 * The probability of each injected fault, per frame. A real TCP connection never has these faults, but Raft must
 * tolerate them.
 */
export interface FrameFaults {
  readonly drop: number;
  readonly duplicate: number;
  /**
   * The probability that a frame is delayed. The delay is up to 50 ms, or up to 5 s in one case out of ten. A delayed
   * frame may even arrive after frames of a later connection.
   */
  readonly reorder: number;
}

/** The part of a host that connections use. */
export interface PeerHost {
  readonly name: string;
  readonly isPaused: boolean;
}

/** The view of the simulated network that connections use. */
export interface NetworkFabric {
  readonly clock: Clock;
  readonly random: SeededRandom;
  readonly bytesPerMs: number;
  /** The probabilities of the injected frame faults. */
  readonly frameFaults: FrameFaults;
  note(text: string): void;
  /** Whether a packet sent now would be delivered. */
  canReach(from: PeerHost, to: PeerHost): boolean;
  /** The current one-way latency. */
  delayMs(from: PeerHost, to: PeerHost): number;
}

/** The process that owns one end of a connection. */
export interface ConnectionOwner {
  readonly peerHost: PeerHost;
  readonly publicKey: string;
  deliver(from: string, frame: Uint8Array): void;
  onConnectionLost(end: ConnectionEnd, reason: string): void;
}

interface InFlightFrame {
  /** The frame, or undefined for the end of the stream. */
  readonly frame: Uint8Array | undefined;
  hasArrived: boolean;
}

/**
 * One end of a simulated connection. It holds the frames in flight to this end, in order, and tracks whether this end
 * considers the connection open.
 */
export class ConnectionEnd {
  readonly owner: ConnectionOwner;
  readonly #fabric: NetworkFabric;
  #other: ConnectionEnd | undefined;
  #isOpen = true;
  /** True if this end was closed without notifying the other end, as in a power failure. */
  #isSilent = false;
  #inFlightFrames: InFlightFrame[] = [];
  #inFlightBytes = 0;
  #lastDueMs = 0;
  #heartbeatTimeout: Timer | undefined;

  private constructor(fabric: NetworkFabric, owner: ConnectionOwner) {
    this.#fabric = fabric;
    this.owner = owner;
  }

  static pair(fabric: NetworkFabric, one: ConnectionOwner, other: ConnectionOwner): [ConnectionEnd, ConnectionEnd] {
    const a = new ConnectionEnd(fabric, one);
    const b = new ConnectionEnd(fabric, other);
    a.#other = b;
    b.#other = a;
    return [a, b];
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  get other(): ConnectionEnd {
    if (this.#other === undefined) throw new Error("A connection's end has no peer");
    return this.#other;
  }

  /** The bytes sent from this end that have not arrived yet. */
  get queuedBytes(): number {
    return this.other.#inFlightBytes;
  }

  send(frame: Uint8Array): void {
    const { random, frameFaults } = this.#fabric;
    if (random.chance(frameFaults.drop)) return;
    if (random.chance(frameFaults.duplicate)) this.other.#scheduleLateArrival(frame);
    if (random.chance(frameFaults.reorder)) this.other.#scheduleLateArrival(frame);
    else this.other.#scheduleArrival(frame);
  }

  #scheduleArrival(frame: Uint8Array | undefined): void {
    if (!this.#isOpen) return;
    const { clock, bytesPerMs } = this.#fabric;
    const now = clock.monotonicMs();
    const dueMs =
      Math.max(this.#lastDueMs, now + this.#fabric.delayMs(this.other.owner.peerHost, this.owner.peerHost)) +
      (frame?.length ?? 0) / bytesPerMs;
    this.#lastDueMs = dueMs;
    const item: InFlightFrame = { frame, hasArrived: false };
    this.#inFlightFrames.push(item);
    this.#inFlightBytes += frame?.length ?? 0;
    clock.schedule(dueMs - now, () => {
      item.hasArrived = true;
      this.#deliverArrived();
    });
  }

  #scheduleLateArrival(frame: Uint8Array): void {
    const { clock, random } = this.#fabric;
    const lateMs = (random.chance(0.1) ? 5000 : 50) * random.fraction();
    clock.schedule(lateMs + this.#fabric.delayMs(this.other.owner.peerHost, this.owner.peerHost), () => {
      if (this.#canReceive) this.owner.deliver(this.other.owner.publicKey, frame.slice());
    });
  }

  get #canReceive(): boolean {
    return this.#fabric.canReach(this.other.owner.peerHost, this.owner.peerHost);
  }

  #deliverArrived(): void {
    while (this.#isOpen && this.#canReceive && this.#inFlightFrames[0]?.hasArrived) {
      const frame = this.#inFlightFrames.shift()?.frame;
      if (frame === undefined) {
        this.#markClosed();
        this.owner.onConnectionLost(this, "closed by the peer");
        return;
      }
      this.#inFlightBytes -= frame.length;
      this.owner.deliver(this.other.owner.publicKey, frame);
    }
  }

  /**
   * Called when reachability changes. If the peer is reachable again, delivers the frames that were held up. Otherwise,
   * starts the heartbeat timeout, unless this host is paused.
   */
  onReachabilityChanged(): void {
    if (!this.#isOpen) return;
    const { clock, random } = this.#fabric;
    if (this.#canReceive && !this.other.#isSilent) {
      this.#heartbeatTimeout?.cancel();
      this.#heartbeatTimeout = undefined;
      // TCP retransmits unacknowledged data after a short delay.
      if (this.#inFlightFrames.length > 0) clock.schedule(200 * random.fraction(), () => this.#deliverArrived());
    } else if (this.owner.peerHost.isPaused) {
      this.#heartbeatTimeout?.cancel();
      this.#heartbeatTimeout = undefined;
    } else {
      this.#heartbeatTimeout ??= clock.schedule(2000 + 1000 * random.fraction(), () => {
        this.close("reset");
        this.owner.onConnectionLost(this, "silent");
      });
    }
  }

  /**
   * Closes this end. With "flush", the other end receives the frames in flight and then EOF. With "reset", it receives
   * only EOF. With "silence", it receives nothing.
   */
  close(mode: "flush" | "reset" | "silence"): void {
    if (!this.#isOpen) return;
    this.#markClosed();
    if (mode !== "flush") this.other.#dropInFlightFrames();
    if (mode === "silence") {
      this.#isSilent = true;
      this.other.onReachabilityChanged();
    } else this.other.#scheduleArrival(undefined);
  }

  #dropInFlightFrames(): void {
    this.#inFlightFrames = [];
    this.#inFlightBytes = 0;
  }

  #markClosed(): void {
    this.#isOpen = false;
    this.#heartbeatTimeout?.cancel();
    this.#heartbeatTimeout = undefined;
    this.#dropInFlightFrames();
  }
}
