import { describeError } from "../../env/log.ts";
import type { MemberId } from "../../raft/types.ts";
import type { Member } from "../cluster.ts";
import { StoreError } from "../store.ts";
import { type CommandKind, commandSetVersion, kindOfProposal, minVersionByKind } from "./command.ts";
import type { PeerFrame } from "./peer_message.ts";

/** Describes which kinds of log entry a release supports. It supports every kind introduced at or before `version`. */
export interface EntryVersions {
  readonly version: number;
  /** The first version that supports this kind. */
  minVersionFor(kind: CommandKind): number;
}

export const ownVersions: EntryVersions = {
  version: commandSetVersion,
  minVersionFor: (kind) => minVersionByKind[kind],
};

/**
 * Tracks which version each peer has reported since this member started, to make rolling upgrades safe. The leader does
 * not propose a new kind of log entry until every member that stores data has reported support for that kind. Offline
 * members are not exempt, because they may still run an old release.
 */
export class PeerVersions {
  readonly #ownVersions: EntryVersions;
  readonly #send: (to: MemberId, frame: PeerFrame) => boolean;
  readonly #reportedVersions = new Map<MemberId, number>();

  constructor(own: EntryVersions, send: (to: MemberId, frame: PeerFrame) => boolean) {
    this.#ownVersions = own;
    this.#send = send;
  }

  /** Requests the version of a peer that has connected, because it may have been upgraded. */
  onPeerConnected(id: MemberId): void {
    this.#reportedVersions.delete(id);
    this.#sendVersion(id, { wantsReply: true });
  }

  /** Records a peer's version, and replies with this member's version if the peer asks for it. */
  onVersionReceived(from: MemberId, { version, wantsReply }: Extract<PeerFrame, { readonly kind: "version" }>): void {
    this.#reportedVersions.set(from, version);
    if (wantsReply) this.#sendVersion(from, { wantsReply: false });
  }

  #sendVersion(to: MemberId, { wantsReply }: { wantsReply: boolean }): void {
    this.#send(to, { kind: "version", version: this.#ownVersions.version, wantsReply });
  }

  /** Called on the leader before it appends a proposal. Throws Unavailable if a data member may not support it. */
  assertSupportedByAll(proposal: Uint8Array, members: readonly Member[], self: MemberId): void {
    let kind: CommandKind;
    try {
      kind = kindOfProposal(proposal);
    } catch (cause) {
      throw new StoreError("InvalidArgument", `The leader does not understand the request: ${describeError(cause)}`);
    }
    const requiredVersion = this.#ownVersions.minVersionFor(kind);
    if (requiredVersion <= 1) return;
    for (const { id, name, role } of members) {
      if (id === self || role === "witness" || (this.#reportedVersions.get(id) ?? 0) >= requiredVersion) continue;
      // Ask again, in case the member's report was lost.
      this.#sendVersion(id, { wantsReply: true });
      throw new StoreError(
        "Unavailable",
        `Member ${name === "" ? id : name} does not support "${kind}" yet, or has not reported its version: nothing was changed. Upgrade Wherry on all servers, then try again`,
      );
    }
  }
}
