import { type ConfState, noConf } from "../../raft/types.ts";
import type { ByteReader, ByteWriter } from "../bytes.ts";
import type { Member } from "../cluster.ts";
import { StoreError } from "../store.ts";
import { formatHexId } from "./members_file.ts";

/**
 * A membership command. Each command except `memberUpdate` is a single-server change of the Raft configuration (Raft
 * thesis §4.1).
 */
export type MemberChange =
  | { readonly type: "memberAdd"; readonly member: Member }
  | { readonly type: "memberPromote"; readonly id: bigint }
  | { readonly type: "memberRemove"; readonly id: bigint }
  /**
   * Removes a member that lost its data, and re-adds it under a new ID in the same step. A witness (a voter without
   * data) is re-added as a witness. Any other member is re-added as a learner.
   */
  | { readonly type: "memberReplace"; readonly id: bigint; readonly member: Member }
  | { readonly type: "memberUpdate"; readonly member: Omit<Member, "role"> };

const roles = ["voter", "learner", "witness"] as const;

/** The replicated member list. It is derived only from the log, so all members have the same list at the same index. */
export class Members {
  #members = new Map<bigint, Member>();
  /** A counter that increases with each change. */
  changeCount = 0;

  restore(members: readonly Member[]): void {
    this.changeCount++;
    this.#members = new Map(members.map((member) => [member.id, member]));
  }

  /** Returns the members, sorted by ID. */
  list(): Member[] {
    return [...this.#members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  get(id: bigint): Member | undefined {
    return this.#members.get(id);
  }

  /** The member's name for messages, or its ID if it has none. */
  nameOf(id: bigint): string {
    return this.#members.get(id)?.name || formatHexId(id);
  }

  byPublicKey(publicKey: string): Member | undefined {
    return publicKey === "" ? undefined : this.list().find((member) => member.publicKey === publicKey);
  }

  raftConfState(): ConfState {
    const idsWithRole = (...wantedRoles: readonly Member["role"][]) =>
      this.list()
        .filter(({ role }) => wantedRoles.includes(role))
        .map(({ id }) => id);
    return {
      ...noConf,
      voters: idsWithRole("voter", "witness"),
      learners: idsWithRole("learner"),
      witnesses: idsWithRole("witness"),
    };
  }

  /** Returns a copy with `changes` applied. Invalid changes are skipped. */
  withChanges(changes: readonly MemberChange[]): Members {
    const members = new Members();
    members.restore(this.list());
    for (const change of changes) {
      try {
        members.apply(change);
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
      }
    }
    return members;
  }

  /** Applies a change. If the change is invalid for the current members, throws InvalidArgument and changes nothing. */
  apply(change: MemberChange): void {
    this.changeCount++;
    switch (change.type) {
      case "memberAdd":
        if (this.#members.has(change.member.id) || this.byPublicKey(change.member.publicKey) !== undefined)
          throw new StoreError("InvalidArgument", `Cannot add member ${change.member.name}: it is already a member`);
        if (change.member.role === "witness") this.#checkCanAddWitness();
        this.#members.set(change.member.id, change.member);
        return;
      case "memberPromote": {
        const member = this.#requireMember(change.id, "promote");
        if (member.role !== "learner")
          throw new StoreError(
            "InvalidArgument",
            `Cannot promote member ${this.nameOf(change.id)}: it is a ${member.role}, not a learner`,
          );
        this.#members.set(change.id, { ...member, role: "voter" });
        return;
      }
      case "memberRemove": {
        const member = this.#requireMember(change.id, "remove");
        if (member.role === "voter" && this.list().filter(({ role }) => role === "voter").length === 1)
          throw new StoreError(
            "InvalidArgument",
            `Cannot remove member ${this.nameOf(change.id)}: it is the last voting member with data`,
          );
        this.#members.delete(change.id);
        return;
      }
      case "memberReplace": {
        const old = this.#requireMember(change.id, "replace");
        const role = old.role === "witness" ? "witness" : "learner";
        if (role !== change.member.role)
          throw new StoreError(
            "InvalidArgument",
            `Cannot change member ${this.nameOf(change.id)} from a ${old.role} to a ${change.member.role}: remove it first`,
          );
        this.apply({ type: "memberRemove", id: change.id });
        this.#members.set(change.member.id, change.member);
        return;
      }
      case "memberUpdate": {
        const { role } = this.#requireMember(change.member.id, "update");
        this.#members.set(change.member.id, { ...change.member, role });
        return;
      }
    }
  }

  /**
   * Throws unless a witness (a voter without data) may be added. A cluster may have only one witness, and needs two
   * data members first. With a single data member, a witness would only be another point of failure.
   */
  #checkCanAddWitness(): void {
    const countWithRole = (role: Member["role"]) => this.list().filter((member) => member.role === role).length;
    if (countWithRole("witness") > 0)
      throw new StoreError("InvalidArgument", "Cannot add a witness: the cluster already has one. Remove it first");
    if (countWithRole("voter") < 2)
      throw new StoreError(
        "InvalidArgument",
        "Cannot add a witness: it requires two voting members with data, and the cluster has only one. Join another server first",
      );
  }

  #requireMember(id: bigint, action: string): Member {
    const member = this.#members.get(id);
    if (member === undefined)
      throw new StoreError("InvalidArgument", `Cannot ${action} member ${formatHexId(id)}: no such member`);
    return member;
  }
}

/** Returns a placeholder for a member of which only the ID is known. Older data formats did not store names or keys. */
export function placeholderMember(id: bigint): Member {
  return { id, name: "", peerAddresses: [], clientUrls: [], publicKey: "", role: "voter" };
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

function writeText(writer: ByteWriter, text: string): void {
  writer.bytes(encoder.encode(text));
}

function readText(reader: ByteReader): string {
  return decoder.decode(reader.bytes());
}

function writeTexts(writer: ByteWriter, texts: readonly string[]): void {
  writer.varint(texts.length);
  for (const text of texts) writeText(writer, text);
}

function readTexts(reader: ByteReader): string[] {
  return reader.list(() => readText(reader));
}

export function writeMember(writer: ByteWriter, member: Member): void {
  writer.u64(member.id);
  writer.u8(roles.indexOf(member.role));
  writeText(writer, member.name);
  writeText(writer, member.publicKey);
  writeTexts(writer, member.peerAddresses);
  writeTexts(writer, member.clientUrls);
}

export function readMember(reader: ByteReader): Member {
  const id = reader.u64();
  const role = roles[reader.u8()];
  if (role === undefined) throw new RangeError(`member ${id} has a role that this release does not support`);
  const name = readText(reader);
  const publicKey = readText(reader);
  const peerAddresses = readTexts(reader);
  const clientUrls = readTexts(reader);
  // A version before 0.2.1 stored client URLs for a witness, which serves no clients.
  return { id, role, name, publicKey, peerAddresses, clientUrls: role === "witness" ? [] : clientUrls };
}
