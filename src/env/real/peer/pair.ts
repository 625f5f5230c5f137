/** Chooses which of the connections between two peers carries their data. See ../../DESIGN.md. */

import { alreadyConnected } from "../../peer_link.ts";

/** A connection that may be chosen to carry the data. */
export interface Candidate {
  /**
   * Identifies the peer's process. A restarted peer has a new ID. A clone (a second process that uses the peer's key)
   * also has its own ID.
   */
  readonly instance: string;
  /** The other end's address, without the port. */
  readonly host: string;
  /** Sends a ping. When the pong arrives, `Pair.probeSucceeded` is called. */
  probe(): void;
}

export interface PairActions<C extends Candidate> {
  /** Starts using this connection. */
  use(connection: C): void;
  /** Closes a connection that is not needed. */
  drop(connection: C, reason: string): void;
  /**
   * Reports a clone: a second process with the peer's key. Called if that process connects repeatedly while the
   * original process still responds.
   */
  reportClone(connection: C): void;
}

/**
 * When the peer opens a second connection, the current connection must respond to a ping within this many ticks (1 to
 * 1.5 s), or it is replaced.
 */
const probeLimitTicks = 3;

/**
 * Selects the connection to use with one peer. Both sides may dial, even at the same time, and one side may notice a
 * closed connection before the other does. So only the side with the lower public key decides. That side then notifies
 * the other side over the chosen connection.
 *
 * A connection in use is replaced only if it stops responding, or if the peer has restarted on the same host. As a
 * result, peers that dial each other simultaneously keep the first connection and lose no data, and a clone cannot
 * displace the original.
 */
export class Pair<C extends Candidate> {
  readonly #isDecidingSide: boolean;
  readonly #actions: PairActions<C>;
  readonly #waiting = new Set<C>();
  #inUse: C | undefined;
  #probeTicks = 0;
  /**
   * The latest connection from a suspected clone: a process on another host that uses the peer's key. The clone is
   * reported only if it connects repeatedly, because a single connection may have arrived late from a process that has
   * since exited.
   */
  #suspectedClone: { readonly connection: C; readonly isRepeated: boolean } | undefined;

  constructor(isDecidingSide: boolean, actions: PairActions<C>) {
    this.#isDecidingSide = isDecidingSide;
    this.#actions = actions;
  }

  get inUse(): C | undefined {
    return this.#inUse;
  }

  /** True if no connection is in use or waiting. */
  get hasNoConnections(): boolean {
    return this.#inUse === undefined && this.#waiting.size === 0;
  }

  helloReceived(connection: C): void {
    if (!this.#isDecidingSide) {
      if (!this.#rejectIfSuspectedClone(connection)) this.#waiting.add(connection);
    } else if (
      this.#inUse !== undefined &&
      (this.#inUse.instance === connection.instance || this.#recordIfSuspectedClone(connection))
    ) {
      for (const older of this.#waiting) this.#actions.drop(older, "replaced by a newer connection");
      this.#waiting.clear();
      this.#waiting.add(connection);
      this.#probeTicks = 0;
      this.#inUse.probe();
    } else this.#use(connection);
  }

  /** The peer is the deciding side, and has chosen this connection. */
  onChosenByPeer(connection: C): void {
    if (this.#waiting.delete(connection) && !this.#rejectIfSuspectedClone(connection)) this.#use(connection);
  }

  /** A connection responded to its probe. */
  probeSucceeded(connection: C): void {
    if (connection !== this.#inUse) return;
    if (this.#suspectedClone?.isRepeated) this.#actions.reportClone(this.#suspectedClone.connection);
    if (this.#suspectedClone !== undefined) this.#suspectedClone = { ...this.#suspectedClone, isRepeated: false };
    // The non-deciding side keeps its waiting connections, because the peer may be about to choose one of them.
    if (!this.#isDecidingSide) return;
    for (const other of this.#waiting)
      this.#actions.drop(
        other,
        other.instance === connection.instance ? "there is a connection already" : alreadyConnected,
      );
    this.#waiting.clear();
  }

  tick(): void {
    const [next] = this.#waiting;
    if (this.#isDecidingSide && next !== undefined && ++this.#probeTicks >= probeLimitTicks) this.#use(next);
  }

  onConnectionLost(connection: C): void {
    this.#waiting.delete(connection);
    if (connection !== this.#inUse) return;
    this.#inUse = undefined;
    const [next] = this.#waiting;
    if (this.#isDecidingSide && next !== undefined) this.#use(next);
  }

  /** All connections, the one in use first. */
  connections(): C[] {
    return [...(this.#inUse === undefined ? [] : [this.#inUse]), ...this.#waiting];
  }

  /**
   * If the connection comes from a different process on a different host, records it as a suspected clone and returns
   * true. A different process on the same host only means that the peer has restarted.
   */
  #recordIfSuspectedClone(connection: C): boolean {
    const inUse = this.#inUse;
    if (inUse === undefined || inUse.instance === connection.instance || inUse.host === connection.host) return false;
    this.#suspectedClone = {
      connection,
      isRepeated: this.#suspectedClone?.connection.instance === connection.instance,
    };
    return true;
  }

  /**
   * Drops the connection and returns true if it comes from a suspected clone. This is used only if the peer is the
   * deciding side. A clone has the peer's key, so it would also act as the deciding side: it would choose its own
   * connection and start sending data at once. Dropping is safe even if the suspicion is wrong, because a peer that has
   * moved to another host simply dials again.
   */
  #rejectIfSuspectedClone(connection: C): boolean {
    if (!this.#recordIfSuspectedClone(connection)) return false;
    this.#actions.drop(connection, alreadyConnected);
    this.#inUse?.probe();
    return true;
  }

  #use(connection: C): void {
    this.#suspectedClone = undefined;
    const before = this.#inUse;
    this.#waiting.delete(connection);
    this.#inUse = connection;
    if (before !== undefined) this.#actions.drop(before, "the peer reconnected");
    this.#actions.use(connection);
  }
}
