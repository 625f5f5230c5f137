/**
 * Simulates a storage-backed Raft witness. A witness is a member that votes but stores no log. A storage-backed witness
 * is not a process. Its voting state is kept in a compare-and-swap register that the other members read and write.
 * Tests can make the registers slow or unavailable.
 */
import { type Clock, sleep } from "../../env/clock.ts";
import { emptyWitnessRecord, type WitnessRecord, type WitnessRegister } from "../../raft/raft.ts";
import type { MemberId } from "../../raft/types.ts";
import { createWitnessHandler, type WitnessMessageHandler } from "../../store/witness/register.ts";
import type { SeededRandom } from "../random.ts";

export class SimulatedWitnessRegisters {
  readonly #clock: Clock;
  readonly #random: SeededRandom;
  readonly #records = new Map<MemberId, { readonly record: WitnessRecord; readonly version: number }>();
  /** The range of the one-way latency. */
  latencyMs: readonly [from: number, to: number] = [1, 20];
  /** The probability that a request or a response is lost. */
  lossProbability = 0;
  swapCount = 0;

  constructor(clock: Clock, random: SeededRandom) {
    this.#clock = clock;
    this.#random = random;
  }

  recordOf(id: MemberId): WitnessRecord {
    return this.#stateOf(id).record;
  }

  #stateOf(id: MemberId) {
    return this.#records.get(id) ?? { record: emptyWitnessRecord, version: 0 };
  }

  async #simulateNetworkHop(): Promise<void> {
    const [from, to] = this.latencyMs;
    await sleep(this.#clock, from + this.#random.fraction() * (to - from));
    if (this.#random.chance(this.lossProbability)) throw new Error("the register is not responding");
  }

  #registerOf(id: MemberId): WitnessRegister<number> {
    return {
      read: async () => {
        await this.#simulateNetworkHop();
        const state = this.#stateOf(id);
        await this.#simulateNetworkHop();
        return state;
      },
      swap: async (expected, record) => {
        await this.#simulateNetworkHop();
        const isExpectedVersion = this.#stateOf(id).version === expected;
        if (isExpectedVersion) this.#records.set(id, { record, version: expected + 1 });
        if (isExpectedVersion) this.swapCount++;
        await this.#simulateNetworkHop();
        return isExpectedVersion;
      },
    };
  }

  /** The handler through which the other Raft members send messages to the witnesses. */
  get messageHandler(): WitnessMessageHandler {
    return createWitnessHandler((id) => this.#registerOf(id));
  }
}
