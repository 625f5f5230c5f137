/** Dials a peer's addresses in turn, with back-off. */

import { connect, type TLSSocket } from "node:tls";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import type { Clock, Timer } from "../../clock.ts";
import type { Log } from "../../log.ts";
import type { KeyPair } from "../../pki.ts";
import type { Random } from "../../random.ts";

/**
 * The TCP connect timeout. It is short because, if a SYN is lost, dialling again is faster than waiting for the kernel
 * to retransmit.
 */
const connectTimeoutMs = 1000;
/** The TLS handshake timeout. */
const handshakeTimeoutMs = 5000;
const firstWaitMs = 100;
const maxWaitMs = 1000;

export interface DialerOptions {
  /** The peer's name in logs. */
  readonly peerName: () => string;
  readonly identity: KeyPair;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Whether a connection is still needed. */
  needsConnection(): boolean;
  /**
   * Called when the TLS handshake is complete. The callback takes ownership of the socket and must verify the peer's
   * key.
   */
  onConnected(socket: TLSSocket, address: string): void;
}

/** Dials one peer's addresses in rotation while a connection is needed, with up to a second between attempts. */
export class Dialer {
  readonly #options: DialerOptions;
  #addresses: readonly string[];
  #attempts = 0;
  #failures = 0;
  #timer: Timer | undefined;
  #abortAttempt: (() => void) | undefined;
  /** The reason for the last failure at each address. */
  readonly #lastFailures = new Map<string, string>();
  /**
   * The failures that have been logged, as "ADDRESS REASON". Each is logged only once until the peer reconnects.
   * Remembering only the last failure would not be enough, because one outage, such as an unplugged cable, can
   * alternate between several reasons.
   */
  readonly #loggedFailures = new Set<string>();

  constructor(addresses: readonly string[], options: DialerOptions) {
    this.#addresses = addresses;
    this.#options = options;
  }

  set addresses(addresses: readonly string[]) {
    this.#addresses = addresses;
    for (const address of this.#lastFailures.keys())
      if (!addresses.includes(address)) this.#lastFailures.delete(address);
  }

  /**
   * Whether the latest attempt at any of the peer's addresses failed with `reason`. The addresses can differ: the peer
   * may reject the connection at one address and be unreachable at the others.
   */
  hasFailedWith(reason: string): boolean {
    return [...this.#lastFailures.values()].includes(reason);
  }

  /** Schedules an attempt, unless one is pending. */
  scheduleAttempt(): void {
    if (this.#timer !== undefined || this.#abortAttempt !== undefined || this.#addresses.length === 0) return;
    const { random } = this.#options;
    const waitMs = this.#failures === 0 ? 50 * random.fraction() : this.#backoffMs() * (0.5 + 0.5 * random.fraction());
    this.#timer = this.#options.clock.schedule(waitMs, () => {
      this.#timer = undefined;
      this.#attempt();
    });
  }

  /**
   * Records a failed attempt and schedules the next. A rejection is logged as a warning, because it needs attention.
   */
  recordFailure(address: string, reason: string, { isRejection }: { readonly isRejection: boolean }): void {
    this.#failures++;
    this.#lastFailures.set(address, reason);
    const { log, peerName } = this.#options;
    const failureKey = `${address} ${reason}`;
    if (!this.#loggedFailures.has(failureKey)) {
      const fields = { peer: peerName(), address, reason };
      if (isRejection) log.warn("the handshake with a peer was rejected", fields);
      else log.info("cannot reach a peer", fields);
    }
    this.#loggedFailures.add(failureKey);
    this.scheduleAttempt();
  }

  recordSuccess(): void {
    this.#failures = 0;
    this.#lastFailures.clear();
    this.#loggedFailures.clear();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#abortAttempt?.();
  }

  #backoffMs(): number {
    return backoffDelayMs(Math.min(10, this.#failures - 1), firstWaitMs, maxWaitMs);
  }

  #attempt(): void {
    const { clock, identity } = this.#options;
    const address = this.#addresses[this.#attempts++ % this.#addresses.length];
    if (address === undefined || !this.#options.needsConnection()) return;
    const colon = address.lastIndexOf(":");
    const socket = connect({
      host: address.slice(0, colon).replace(/^\[(.*)\]$/, "$1"),
      port: Number(address.slice(colon + 1)),
      cert: identity.certificatePem,
      key: identity.privateKeyPem,
      // Skip certificate validation. A peer is identified by its public key, which `onConnected` verifies, so the
      // issuer and validity dates are irrelevant. See env/peer_link.ts.
      rejectUnauthorized: false,
      minVersion: "TLSv1.3",
    });
    const onError = (error?: Error) => fail(error?.message ?? "connection closed during the TLS handshake");
    const onTcpConnected = () => {
      timeout.cancel();
      timeout = clock.schedule(handshakeTimeoutMs, () => fail("TLS handshake timed out"));
    };
    const onHandshakeComplete = () => {
      cleanUp();
      this.#options.onConnected(socket, address);
    };
    const cleanUp = () => {
      timeout.cancel();
      this.#abortAttempt = undefined;
      socket
        .off("connect", onTcpConnected)
        .off("secureConnect", onHandshakeComplete)
        .off("error", onError)
        .off("close", onClose);
    };
    const onClose = () => onError();
    const abortAttempt = () => {
      cleanUp();
      // Without a listener, a late error would crash the process.
      socket.on("error", () => undefined);
      socket.destroy();
    };
    const fail = (reason: string) => {
      abortAttempt();
      this.recordFailure(address, reason, { isRejection: false });
    };
    let timeout = clock.schedule(connectTimeoutMs, () => fail("connection timed out"));
    this.#abortAttempt = abortAttempt;
    socket
      .on("connect", onTcpConnected)
      .on("secureConnect", onHandshakeComplete)
      .on("error", onError)
      .on("close", onClose);
  }
}
