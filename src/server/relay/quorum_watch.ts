import type { Clock, Timer } from "../../env/clock.ts";

const checkIntervalMs = 1000;
/** Outlasts an election, and gives a server that returns the time to catch up. */
const checksUntilChange = 3;

/** Tells whether this server has lost the quorum. Its store is then stale, and may still show its Node as ready. */
export class QuorumWatch {
  isCutOff = false;
  readonly #clock: Clock;
  readonly #hasQuorum: () => boolean;
  readonly #onChange: () => void;
  #differingChecks = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, hasQuorum: () => boolean, onChange: () => void) {
    this.#clock = clock;
    this.#hasQuorum = hasQuorum;
    this.#onChange = onChange;
  }

  start(): void {
    this.#timer ??= this.#clock.schedule(checkIntervalMs, () => {
      this.#timer = undefined;
      this.start();
      this.#check();
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #check(): void {
    const isCutOff = !this.#hasQuorum();
    this.#differingChecks = isCutOff === this.isCutOff ? 0 : this.#differingChecks + 1;
    if (this.#differingChecks < checksUntilChange) return;
    this.#differingChecks = 0;
    this.isCutOff = isCutOff;
    this.#onChange();
  }
}
