import type { Netlink } from "./netlink.ts";
import { attributesIn, netlinkMessage } from "./netlink_message.ts";

/** NFT_MSG_GETGEN in the subsystem NFNL_SUBSYS_NFTABLES. */
const generationRequest = netlinkMessage({ type: 10 * 256 + 16, flags: 0, family: 0 });

/**
 * Detects changes to nftables by other processes, using the ruleset's generation ID, which the kernel increments on
 * every transaction. A query takes microseconds and needs no monitoring process.
 */
export class RulesGeneration {
  readonly #netlink: Netlink;
  #lastGeneration: number | undefined;
  #hasChanged = true;

  constructor(netlink: Netlink) {
    this.#netlink = netlink;
  }

  /** Whether another process has changed the rules since the last call. */
  haveChanged(): boolean {
    this.#check();
    const changed = this.#hasChanged;
    this.#hasChanged = false;
    return changed;
  }

  /** Runs `work`, in which this process changes the rules. `haveChanged` does not report that change. */
  async runOwnChange<T>(work: () => Promise<T>): Promise<T> {
    this.#check();
    try {
      return await work();
    } finally {
      this.#lastGeneration = this.#generation();
    }
  }

  #check(): void {
    const generation = this.#generation();
    if (generation !== this.#lastGeneration || generation === undefined) this.#hasChanged = true;
    this.#lastGeneration = generation;
  }

  #generation(): number | undefined {
    const [reply] = this.#netlink.request(generationRequest);
    const bytes = reply && attributesIn(reply.payload, 4).get(1);
    return bytes === undefined ? undefined : new DataView(bytes.buffer, bytes.byteOffset, 4).getUint32(0);
  }
}
