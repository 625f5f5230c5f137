/** The client's side of an import, for the CLI and the console. See data/databases/DESIGN.md. */
import * as z from "zod/mini";
import { formatBytes } from "../../lib/byte_size.ts";
import { concatBytes } from "../../lib/bytes.ts";
import {
  type DatabaseFacts,
  type DatabaseRequest,
  type DatabaseTarget,
  databaseRequest,
  PieceReceipt,
  pieceBytes,
} from "./database_api.ts";

export interface ImportConnection {
  /** Resolves when the response's headers have arrived. */
  lines(request: DatabaseRequest, signal: AbortSignal): Promise<AsyncIterable<string>>;
  /** Returns the parsed response. A repeated request does no harm. */
  send(request: DatabaseRequest, body: Uint8Array<ArrayBuffer>, signal: AbortSignal): Promise<unknown>;
}

/** A deploy's event: "note", "progress", "error" and "result" have a text, and "done" is the last. */
const ImportEvent = z.object({ type: z.string(), text: z.optional(z.string()), isOk: z.optional(z.boolean()) });
export type OnImportLine = (type: string, text: string) => void | Promise<void>;

export const importIdOf = (random: Uint8Array): string =>
  Array.from(random.subarray(0, 6), (byte) => byte.toString(16).padStart(2, "0")).join("");

/** What the owner must confirm. Undefined if the import replaces nothing. Throws if it is not possible. */
export function importWarning(app: string, facts: DatabaseFacts) {
  const { engine, version, database, bytes, hasTables, importProblem } = facts;
  if (importProblem !== undefined) throw new Error(importProblem);
  if (!hasTables) return undefined;
  const isFragile = engine === "mariadb" && /^(5\.|10\.[0-5]\.)/.test(version);
  const risk = isFragile ? `. In MariaDB ${version}, a power cut at that moment can leave a mix of both` : "";
  return `the dump replaces the database ${database} (${formatBytes(bytes)}), which is kept under another name. ${app} stops briefly for the swap${risk}`;
}

/** Returns whether the run succeeded. Throws `cutMessage` if it is not known. */
export async function readRun(lines: AsyncIterable<string>, onLine: OnImportLine, cutMessage: string) {
  try {
    for await (const line of lines) {
      if (line === "") continue;
      const { type, text, isOk } = ImportEvent.parse(JSON.parse(line));
      if (type === "done") return isOk === true;
      if (text !== undefined) await onLine(type, text);
    }
  } catch {
    // A broken stream, or its cut last line, means the same as one that ends early.
  }
  throw new Error(cutMessage);
}

/** Loads the dump beside the database, and returns whether it is ready for the swap. The app's data does not change. */
export async function loadDump(
  connection: ImportConnection,
  target: DatabaseTarget,
  id: string,
  dump: AsyncIterable<Uint8Array>,
  onLine: OnImportLine,
): Promise<boolean> {
  const ended = new AbortController();
  const upload = async () => {
    let next = 0;
    for await (const piece of piecesOf(dump)) {
      const request = databaseRequest("upload", target, { id, piece: `${next}`, bytes: `${piece.length}` });
      // The server declines a piece if the database is still busy with the earlier ones.
      for (const sent = next; next === sent;) {
        const receipt = PieceReceipt.parse(await connection.send(request, piece, ended.signal));
        if (receipt.next === undefined) return;
        next = receipt.next;
      }
    }
  };
  try {
    const lines = await connection.lines(databaseRequest("import", target, { id }), ended.signal);
    const outcome = readRun(lines, onLine, "the connection was lost, so nothing was changed. Try again");
    return await Promise.race([outcome, upload().then(() => outcome)]);
  } finally {
    ended.abort();
  }
}

/** The last piece is empty. */
async function* piecesOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  let parts: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of chunks)
    for (let at = 0; at < chunk.length;) {
      const part = chunk.subarray(at, at + pieceBytes - length);
      parts.push(part);
      [at, length] = [at + part.length, length + part.length];
      if (length < pieceBytes) continue;
      yield concatBytes(parts);
      [parts, length] = [[], 0];
    }
  if (length > 0) yield concatBytes(parts);
  yield new Uint8Array();
}
