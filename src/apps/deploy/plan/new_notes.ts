/** Selects the notes that are new, so that the one that matters is not hidden by those that an app always has. */

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import type { Note } from "../../../wherry_api/deploy/note.ts";
import type { Bundle } from "../bundle.ts";
import type { ClusterSnapshot } from "./plan.ts";

/** The record holds digests, because a note can quote a value. */
const digestOf = (note: string) => bytesToHex(sha256(new TextEncoder().encode(note))).slice(0, 6);

/**
 * `lastingNotes` describe a state, as the notes on the files do. `digests` are for the next record. A note that stops
 * applying is forgotten, so it is shown again if it returns.
 */
export function newNotes({ record }: ClusterSnapshot, { fileNotes }: Bundle, lastingNotes: readonly (Note | string)[]) {
  const shown = record?.notes ?? [];
  const notes = [...(fileNotes ?? []), ...lastingNotes.map((one) => (typeof one === "string" ? one : one.text))];
  // A rollback reads no files, so it forgets nothing.
  const digests = [...new Set([...(fileNotes === undefined ? shown : []), ...notes.map(digestOf)])].sort();
  return {
    notes: notes.filter((note) => !shown.includes(digestOf(note))),
    digests: digests.length === 0 ? undefined : digests,
  };
}
