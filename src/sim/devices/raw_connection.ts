import type { Clock } from "../../env/clock.ts";
import type { RawConnection } from "../../env/http.ts";

const latencyMs = 1;
/** The retransmission interval during a partition. */
const retransmitMs = 500;

/**
 * One direction of a TCP connection. Data and EOF arrive in order. Delivery is delayed while `isReachable` returns
 * false, which simulates a partition.
 */
class Direction {
  readonly #clock: Clock;
  readonly #isReachable: () => boolean;
  readonly #inFlight: (Uint8Array | "end")[] = [];
  readonly #arrived: (Uint8Array | "end")[] = [];
  #isScheduled = false;
  #isDiscarded = false;
  #wake = () => {};

  constructor(clock: Clock, isReachable: () => boolean) {
    this.#clock = clock;
    this.#isReachable = isReachable;
  }

  send(data: Uint8Array | "end"): void {
    if (this.#isDiscarded) return;
    this.#inFlight.push(data);
    if (!this.#isScheduled) this.#deliverAfter(latencyMs);
  }

  /** Discards all further data, because the reader has closed its end. */
  discard(): void {
    this.#isDiscarded = true;
    this.#arrived.push("end");
    this.#wake();
  }

  async *read(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const data = this.#arrived.shift();
      if (data === "end") return;
      if (data !== undefined) yield data;
      else
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
    }
  }

  #deliverAfter(delayMs: number): void {
    this.#isScheduled = true;
    this.#clock.schedule(delayMs, () => {
      if (this.#isDiscarded) return;
      if (!this.#isReachable()) return this.#deliverAfter(retransmitMs);
      this.#isScheduled = false;
      this.#arrived.push(...this.#inFlight.splice(0));
      this.#wake();
    });
  }
}

/** The two ends of a simulated TCP connection. */
export function connectionPair(clock: Clock, isReachable: () => boolean = () => true): [RawConnection, RawConnection] {
  const clientToServer = new Direction(clock, isReachable);
  const serverToClient = new Direction(clock, isReachable);
  const createEndpoint = (outgoing: Direction, incoming: Direction): RawConnection => ({
    input: incoming.read(),
    write: async (bytes) => outgoing.send(bytes),
    end: () => outgoing.send("end"),
    close() {
      outgoing.send("end");
      incoming.discard();
    },
  });
  return [createEndpoint(clientToServer, serverToClient), createEndpoint(serverToClient, clientToServer)];
}
