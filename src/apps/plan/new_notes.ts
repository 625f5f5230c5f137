/** Selects the notes that are new, so that the one that matters is not hidden by those that an app always has. */

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import type { Note } from "../../wherry_api/deploy/note.ts";
import type { Bundle } from "../model/bundle.ts";
import type { ClusterSnapshot } from "./facts/plan.ts";

/** The record holds digests, because a note can quote a value. */
const hashOf = (text: string) => bytesToHex(sha256(new TextEncoder().encode(text))).slice(0, 6);
const digestOf = ({ code, values = [] }: Note) => hashOf(JSON.stringify([code, ...values]));

/**
 * `lastingNotes` describe a state, as the notes on the files do. `digests` are for the next record. A note that stops
 * applying is forgotten, so it is shown again if it returns.
 */
export function newNotes({ record }: ClusterSnapshot, { fileNotes }: Bundle, lastingNotes: readonly Note[]) {
  const shown = record?.notes ?? [];
  const notes = [...(fileNotes ?? []), ...lastingNotes];
  // A rollback reads no files, so it forgets nothing.
  const digests = [...new Set([...(fileNotes === undefined ? shown : []), ...notes.map(digestOf)])].sort();
  return {
    notes: notes.filter((note) => !shown.includes(digestOf(note))),
    digests: digests.length === 0 ? undefined : digests,
  };
}
