/** Knows which release each peer's process runs, and refuses those that are too old. */
import { type Clock, sleep } from "../../env/clock.ts";
import type { PeerProcess } from "../../env/peer_link.ts";
import { isTooOldPeer, tooOldPeerReason } from "../../lib/peers/oldest_peer.ts";

const firstRetryMs = 500;
const lastRetryMs = 30_000;

export class PeerReleases {
  readonly #clock: Clock;
  /** The process of each peer's last handshake, by key. */
  readonly #processes = new Map<string, PeerProcess>();
  readonly #inquiries = new Map<string, AbortController>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns why the process is refused. A process whose release is unknown is accepted. */
  refusalOf(key: string, { instance, build }: PeerProcess): string | undefined {
    if (this.#processes.get(key)?.instance !== instance) this.#processes.set(key, { instance, build });
    const version = this.refusedVersionOf(key);
    return version && tooOldPeerReason(version);
  }

  refusedVersionOf(key: string): string | undefined {
    const build = this.#processes.get(key)?.build;
    return isTooOldPeer(build) ? build : undefined;
  }

  /**
   * Asks a peer of 0.6.0 or earlier, whose handshake has no version, until it answers or `stopAsking` is called.
   * Resolves to whether it is now refused.
   */
  async ask(key: string, askVersion: () => Promise<string | undefined>): Promise<boolean> {
    this.stopAsking(key);
    const process = this.#processes.get(key);
    if (process?.build !== "") return false;
    const inquiry = new AbortController();
    this.#inquiries.set(key, inquiry);
    for (let waitMs = firstRetryMs; !inquiry.signal.aborted; waitMs = Math.min(2 * waitMs, lastRetryMs)) {
      const build = await askVersion().catch(() => undefined);
      // If the peer has restarted meanwhile, the answer may be that of its former process.
      if (inquiry.signal.aborted || this.#processes.get(key) !== process) break;
      if (build !== undefined) {
        this.#processes.set(key, { ...process, build });
        return isTooOldPeer(build);
      }
      await sleep(this.#clock, waitMs, inquiry.signal);
    }
    return false;
  }

  stopAsking(key: string): void {
    this.#inquiries.get(key)?.abort();
    this.#inquiries.delete(key);
  }

  close(): void {
    for (const key of [...this.#inquiries.keys()]) this.stopAsking(key);
  }
}
