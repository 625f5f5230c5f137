import { type MemberId, type Message, noMember } from "./types.ts";

/**
 * The entire state of a witness, which is a voter that holds no data. `lastTerm` and `lastIndex` identify the last log
 * entry that the witness acknowledged. This file calls that position the "mark". The witness votes only for a candidate
 * whose log reaches the mark. The § numbers in this file refer to the Raft thesis.
 */
export interface WitnessRecord {
  readonly term: number;
  readonly vote: MemberId;
  readonly lastTerm: number;
  readonly lastIndex: number;
}

export const emptyWitnessRecord: WitnessRecord = { term: 0, vote: noMember, lastTerm: 0, lastIndex: 0 };

export interface WitnessStep {
  /** The next record, or the input object if nothing changed. A new record must be durable before the reply is sent. */
  readonly record: WitnessRecord;
  readonly reply: Message | undefined;
}

/** Processes a message as the witness `id`. The caller must store the new record before it sends the reply. */
export function stepWitness(id: MemberId, record: WitnessRecord, message: Message): WitnessStep {
  const envelope = { from: id, to: message.from };
  switch (message.type) {
    case "requestVote": {
      // Grant one vote per term (§3.4), and only to a candidate whose log reaches the mark (§3.6.1).
      const mayVote = message.term > record.term || (message.term === record.term && mayVoteFor(record, message.from));
      const grant = mayVote && reachesMark(record, message);
      const recordAfterVote = { ...record, term: message.term, vote: message.from };
      return {
        // A rejection does not change the record, so it needs no write.
        record:
          grant && !(record.term === recordAfterVote.term && record.vote === recordAfterVote.vote)
            ? recordAfterVote
            : record,
        reply: {
          ...envelope,
          type: "requestVoteResponse",
          term: Math.max(message.term, record.term),
          reject: !grant,
          commit: 0,
          commitTerm: 0,
        },
      };
    }
    case "requestPreVote": {
      // Report whether the vote would be granted, without changing the record (§9.6).
      const mayVote = message.term > record.term || (message.term === record.term && mayVoteFor(record, message.from));
      const grant = mayVote && reachesMark(record, message);
      return {
        record,
        reply: {
          ...envelope,
          type: "requestPreVoteResponse",
          // A pre-vote request carries the term that the sender would campaign in, so the sender's actual term is
          // `message.term - 1`.
          term: grant ? message.term : Math.max(message.term - 1, record.term),
          reject: !grant,
          commit: 0,
          commitTerm: 0,
        },
      };
    }
    case "witnessAppend": {
      if (message.term < record.term) return { record, reply: staleTermRejection(id, record, message) };
      // Store only the entry's position, because a witness has no log (§3.5). The mark never moves back, even if
      // messages are reordered.
      const advancesMark = message.term > record.lastTerm || message.index > record.lastIndex;
      const next: WitnessRecord = {
        term: message.term,
        // Record a vote for this leader, so that no other candidate gets one in this term.
        vote: message.term > record.term ? message.from : record.vote,
        lastTerm: message.term,
        lastIndex: advancesMark ? message.index : record.lastIndex,
      };
      return {
        record: advancesMark || message.term > record.term ? next : record,
        reply: {
          ...envelope,
          type: "appendEntriesResponse",
          term: message.term,
          reject: false,
          index: next.lastIndex,
          hintIndex: 0,
          hintTerm: 0,
        },
      };
    }
    case "heartbeat":
      // Confirm leadership unless the record has a later term (§6.4). The record does not change, so no write is
      // needed.
      if (message.term < record.term) return { record, reply: staleTermRejection(id, record, message) };
      // A heartbeat with context 0 only announces a commit, and needs no response.
      if (message.context === 0) return { record, reply: undefined };
      return {
        record,
        reply: { ...envelope, type: "heartbeatResponse", term: message.term, context: message.context },
      };
    case "recovery": {
      // A restarted member is asking for the witness's state. Report the entry at the mark as committed (§3.8). The
      // leader sends an entry to the witness only if the witness's acknowledgement completes the quorum, so every entry
      // that the witness has acknowledged is committed.
      const { term, vote, lastIndex, lastTerm } = record;
      const mark = { lastIndex, lastTerm, commit: lastIndex, commitTerm: lastTerm };
      const { context } = message;
      return {
        record,
        reply: {
          ...envelope,
          type: "recoveryResponse",
          term,
          context,
          vote,
          ...mark,
          match: 0,
          matchTerm: 0,
          pair: false,
        },
      };
    }
    default:
      return { record, reply: undefined };
  }
}

function mayVoteFor(record: WitnessRecord, candidate: MemberId): boolean {
  return record.vote === noMember || record.vote === candidate;
}

/** Whether a candidate's log is at least as up to date as the witness's mark (§3.6.1). */
function reachesMark(record: WitnessRecord, log: { readonly lastTerm: number; readonly lastIndex: number }): boolean {
  return log.lastTerm > record.lastTerm || (log.lastTerm === record.lastTerm && log.lastIndex >= record.lastIndex);
}

/** Builds the rejection for a message from an earlier term (§3.3). */
function staleTermRejection(id: MemberId, record: WitnessRecord, message: Message): Message {
  return {
    from: id,
    to: message.from,
    type: "appendEntriesResponse",
    term: record.term,
    reject: true,
    index: 0,
    hintIndex: 0,
    hintTerm: 0,
  };
}
