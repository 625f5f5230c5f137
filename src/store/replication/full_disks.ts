import type { ConfState, MemberId } from "../../raft/types.ts";
import type { PeerFrame } from "./peer_message.ts";

/** What a member says of its disk. "behind": there is no room for what the others write either. */
type DiskWord = Extract<PeerFrame, { readonly kind: "disk" }>;

/**
 * Whose disks are full, as the members tell each other: so each can say it by name, and refuses at once what too few of them could take.
 */
export class FullDisks {
  readonly #self: MemberId;
  readonly #send: (to: MemberId, frame: PeerFrame) => boolean;
  readonly #words = new Map<MemberId, DiskWord>();

  constructor(self: MemberId, send: (to: MemberId, frame: PeerFrame) => boolean) {
    this.#self = self;
    this.#send = send;
  }

  /** This member's own, again and again: the others hear what is new. True: it is. */
  tell(state: DiskWord["state"], directory: string, others: Iterable<MemberId>): boolean {
    if ((this.#words.get(this.#self)?.state ?? "room") === state) return false;
    const word: DiskWord = { kind: "disk", state, directory };
    this.heard(this.#self, word);
    for (const id of others) this.#send(id, word);
    return true;
  }

  /** There is a connection to a member, who may have missed the last word. */
  found(id: MemberId): void {
    const own = this.#words.get(this.#self);
    if (own !== undefined) this.#send(id, own);
  }

  heard(from: MemberId, word: DiskWord): void {
    if (word.state === "room") this.#words.delete(from);
    else this.#words.set(from, word);
  }

  /** It may have room when it is back. */
  lost(id: MemberId): void {
    this.#words.delete(id);
  }

  /** By member: the directory there that wants room. */
  list(): ReadonlyMap<MemberId, string> {
    return new Map([...this.#words].map(([id, { directory }]) => [id, directory]));
  }

  /** Those whose lack of room keeps all the others from writing: the rest are no majority. Empty: writes go on. */
  stopping({ voters }: ConfState): readonly MemberId[] {
    const behind = voters.filter((id) => this.#words.get(id)?.state === "behind");
    return voters.length - behind.length > voters.length / 2 ? [] : behind;
  }
}
