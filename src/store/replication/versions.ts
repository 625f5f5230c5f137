import { describeError } from "../../env/log.ts";
import type { MemberId } from "../../raft/types.ts";
import type { Member } from "../cluster.ts";
import { StoreError } from "../store.ts";
import { type CommandKind, commandSince, commandsVersion, kindOfProposal } from "./command.ts";
import type { PeerFrame } from "./peer_message.ts";

/** Which kinds of entries a program understands: those of its own version and of all before. */
export interface EntryVersions {
  readonly version: number;
  /** The first version that understands this kind. */
  since(kind: CommandKind): number;
}

export const ownVersions: EntryVersions = { version: commandsVersion, since: (kind) => commandSince[kind] };

/**
 * What the other members' programs understand, as they have said since this one started: so servers can be updated one after the other.
 * A member that is away may come back as it was; a kind of entry that is newer waits for it.
 */
export class PeerVersions {
  readonly #own: EntryVersions;
  readonly #send: (to: MemberId, frame: PeerFrame) => boolean;
  readonly #known = new Map<MemberId, number>();

  constructor(own: EntryVersions, send: (to: MemberId, frame: PeerFrame) => boolean) {
    this.#own = own;
    this.#send = send;
  }

  /** There is a connection to a member, who may have been updated meanwhile. */
  found(id: MemberId): void {
    this.#known.delete(id);
    this.#say(id, true);
  }

  received(from: MemberId, { version, asks }: Extract<PeerFrame, { readonly kind: "version" }>): void {
    this.#known.set(from, version);
    if (asks) this.#say(from, false);
  }

  #say(to: MemberId, asks: boolean): void {
    this.#send(to, { kind: "version", version: this.#own.version, asks });
  }

  /** As the leader, before a proposal is appended. Throws Unavailable when a member with data would not understand it. */
  check(proposal: Uint8Array, members: readonly Member[], self: MemberId): void {
    let kind: CommandKind;
    try {
      kind = kindOfProposal(proposal);
    } catch (cause) {
      throw new StoreError("InvalidArgument", `The leader does not understand the request: ${describeError(cause)}`);
    }
    const since = this.#own.since(kind);
    if (since <= 1) return;
    for (const { id, name, role } of members) {
      if (id === self || role === "witness" || (this.#known.get(id) ?? 0) >= since) continue;
      // Its word may have got lost.
      this.#say(id, true);
      throw new StoreError(
        "Unavailable",
        `Member ${name === "" ? id : name} does not support "${kind}" yet, or has not reported its version: nothing was changed. Upgrade Wherry on all servers, then try again`,
      );
    }
  }
}
