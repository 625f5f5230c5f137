/** Selects the notes that are new, so that the one that matters is not hidden by those that an app always has. */

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import type { Note } from "../../wherry_api/deploy/note.ts";
import type { Bundle } from "../model/bundle.ts";
import type { ClusterSnapshot } from "./facts/plan.ts";

/** The record holds digests, because a note can quote a value. */
const hashOf = (text: string) => bytesToHex(sha256(new TextEncoder().encode(text))).slice(0, 6);
const digestOf = ({ code, values = [] }: Note) => hashOf(JSON.stringify([code, ...values]));

/** The phrases that have changed since releases remembered a note by its text: as they are now, and as they were. */
const earlierPhrases = [
  [/the server(?='s containers|'s platform| assigns| stores| lacks|s use the image)/, "the node"],
  ["a server prefers", "a node prefers"],
  ["the server that runs the container", "the node that runs the pod"],
  [" on the server ", " on the node "],
  ["the old container stops", "the old pod stops"],
  ["both use the network of", "both run in the pod of"],
  ["runs beside the service", "runs as a container in the pod of the service"],
  ["the container's subnet", "the pod's subnet"],
  ["the container starts only", "the pod starts only"],
  ["the container's /etc", "the pod's /etc"],
  ["because the route ", "because the Ingress "],
  ["resolves to the service", "resolves to the Service"],
] as const;

const legacyDigestsOf = ({ text }: Note) =>
  [text, earlierPhrases.reduce((result, [now, before]) => result.replace(now, before), text)].map(hashOf);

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
    notes: notes.filter((note) => ![digestOf(note), ...legacyDigestsOf(note)].some((one) => shown.includes(one))),
    digests: digests.length === 0 ? undefined : digests,
  };
}
