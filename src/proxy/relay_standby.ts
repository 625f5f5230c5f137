/** Decides when this server lets the other servers take the relay's visitors. */
import type { Clock, Timer } from "../env/clock.ts";
import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";
import { isNodeReady } from "../wherry_api/node/node_ready.ts";
import { isEligible } from "./health.ts";

/** A Node becomes ready a moment before it and the other nodes have routes to each other's pods. */
const settleMs = 5000;

export const isInService = (node: Observed<Node> | undefined): boolean => isNodeReady(node) && isEligible(node);

export class RelayStandby {
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  #timer: Timer | undefined;
  #isStandby = true;

  constructor(clock: Clock, onEnd: () => void, signal: AbortSignal) {
    this.#clock = clock;
    this.#onEnd = onEnd;
    signal.addEventListener("abort", () => this.#timer?.cancel(), { once: true });
  }

  /** Takes this server's Node, and returns whether the server is on standby. */
  update(node: Observed<Node> | undefined): boolean {
    if (isInService(node)) {
      this.#timer ??= this.#clock.schedule(settleMs, () => {
        this.#isStandby = false;
        this.#onEnd();
      });
    } else {
      this.#timer?.cancel();
      this.#timer = undefined;
      this.#isStandby = true;
    }
    return this.#isStandby;
  }
}
