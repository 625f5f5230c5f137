/** The two halves of an import: the load, which changes nothing of the app's, and the swap. */

import { withPause } from "../../apps/apply/databases/pause.ts";
import { withLock } from "../../apps/apply/workloads/lock.ts";
import { defaultTrialTimeoutMs } from "../../apps/judge/rollback/follow_trial.ts";
import { observeBeforeRestart } from "../../apps/judge/trial/restart.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import { type Clock, rfc3339, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { appCommand, namespaceToName, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { childAbortController } from "../../lib/abort.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { decompressed, detectCompression, peek } from "../../protocols/compression.ts";
import type { DatabaseFacts, DatabaseTarget } from "../../wherry_api/deploy/database_api.ts";
import { mayUseOtherDatabase } from "../../wherry_api/deploy/database_api.ts";
import type { Chunks } from "./container.ts";
import { type DatabaseEngine, isPostgresArchive, loadedName, type OpenDatabase, SwapUnknownError } from "./engine.ts";

/** The running database shares the volume. */
const minRoomBytes = 512 * 2 ** 20;
const roomCheckMs = 2000;
/** The app is stopped meanwhile. */
const swapMinutes = 5;

export async function inspectExisting(engine: DatabaseEngine, target: DatabaseTarget): Promise<DatabaseFacts> {
  const facts = await engine.inspect();
  const { database, databases } = facts;
  const choose = `choose one with --database: ${databases.join(", ")}`;
  if (!databases.includes(database)) {
    const problem = database === "" ? "names no database in its variables" : `has no database ${database}`;
    throw new Error(`${target.service} ${problem}. Create it${databases.length > 0 ? `, or ${choose}` : ""}`);
  }
  if (mayUseOtherDatabase(facts) && target.database === undefined)
    throw new Error(`${target.service} has several databases, and ${database} has no tables, so ${choose}`);
  return facts;
}

export interface LoadOptions {
  readonly clock: Clock;
  /** Ends the load. */
  readonly signal: AbortSignal;
  /** Also ends the cleanup after it. */
  readonly stopSignal: AbortSignal;
  onProgress(text: string): void;
}

/** Returns notes for the owner. After a failure, nothing of the load is left. */
export async function loadBeside(database: OpenDatabase, id: string, upload: Chunks, options: LoadOptions) {
  const { clock, stopSignal } = options;
  const load = childAbortController(options.signal);
  const checkRoom = async () => {
    const room = await database.roomBytes();
    if (room === undefined || room >= minRoomBytes) return;
    const problem = `the database's volume has only ${formatBytes(room)} of room left`;
    load.abort(new Error(`${problem}, and must keep ${formatBytes(minRoomBytes)}. Free some space, or enlarge it`));
  };
  const watchRoom = async () => {
    while (!load.signal.aborted) await sleep(clock, roomCheckMs, load.signal).then(checkRoom);
  };
  const engine = database.engine(load.signal);
  const facts = await inspectExisting(engine, database.target);
  if (facts.importProblem !== undefined) throw new Error(facts.importProblem);
  try {
    await checkRoom();
    void watchRoom();
    const dump = await plainDump(upload);
    options.onProgress(`loading the dump beside the database ${facts.database}`);
    return await engine.load(loadedName(id), facts, dump);
  } catch (error) {
    const cause = load.signal.aborted ? load.signal.reason : error;
    load.abort();
    // If this fails, the next import drops it.
    await database
      .engine(stopSignal)
      .discard(loadedName(id))
      .catch(() => undefined);
    throw cause;
  } finally {
    load.abort();
  }
}

async function plainDump(upload: Chunks): Promise<Chunks> {
  const { format, chunks: packed } = await detectCompression(upload);
  if (format === "xz" || format === "bzip2")
    throw new Error(`the dump is compressed with ${format}. Decompress it first, or use wherry db import`);
  async function* unpack() {
    try {
      yield* format === "gzip" || format === "zstd" ? decompressed(format, packed) : packed;
    } catch (error) {
      throw format === undefined ? error : new Error(`cannot decompress the dump: ${describeError(error)}`);
    }
  }
  const { head, chunks } = await peek(unpack(), 256);
  const start = head.toString("latin1");
  if (/^(\xff\xfe|\xfe\xff)/.test(start))
    throw new Error(
      "the dump is in UTF-16, as PowerShell's > writes it, which can damage its text. Dump it again with wherry db dump --to FILE or pg_dump -f FILE, or convert it to UTF-8",
    );
  if (start.includes("\0") && !isPostgresArchive(head))
    throw new Error(
      "the file is neither SQL nor from pg_dump. If it is a zip or tar archive, import the dump that is in it. If that is a directory, convert it first: pg_restore -f dump.sql DIRECTORY",
    );
  return chunks;
}

/** Puts the loaded database in place while the app is paused. Throws unless the app serves afterwards. */
export async function swapIn(
  context: DeployContext & { readonly signal: AbortSignal },
  database: OpenDatabase,
  id: string,
) {
  const { api, clock, report, signal } = context;
  const { target } = database;
  const app = { type: "compose", name: target.app, namespace: target.namespace } as const;
  const engine = database.engine(signal);
  const loaded = loadedName(id);
  const [facts, isLoaded] = await Promise.all([inspectExisting(engine, target), engine.isLoaded(loaded)]);
  if (!isLoaded)
    throw new Error("the loaded dump is gone: it has been swapped in already, or another import has dropped it");
  const record = await readRecord(api, app);
  // A check that cannot be made must not prevent the import.
  const judge = record && (await observeBeforeRestart(context, record, defaultTrialTimeoutMs).catch(() => undefined));
  const time = rfc3339(clock.now()).replace(/[-:Z]/g, "").replace("T", "_");
  const kept = `${facts.database
    .toLowerCase()
    .replace(/^\d|\W/g, "_")
    .slice(0, 40)}_before_${time}`;
  let isSwapped = false;
  const swap = async (locked: DeployContext) => {
    locked.signal?.throwIfAborted();
    const limit = childAbortController(signal);
    const timer = clock.schedule(swapMinutes * 60_000, () =>
      limit.abort(new Error(`no answer for ${swapMinutes} minutes`)),
    );
    const swapping = database.engine(limit.signal).swap(loaded, facts.database, kept);
    const isKept = await swapping.finally(() => {
      timer.cancel();
      limit.abort();
    });
    isSwapped = true;
    await report({ type: "progress", text: `replaced the database ${facts.database} with the dump` });
    if (isKept) await report({ type: "note", code: "OldDatabaseKept", text: keptText(target, kept) });
  };
  const pause = { type: "import", id, database: facts.database } as const;
  await withLock(context, app, (locked) => withPause(locked, app, target.service, pause, () => swap(locked)), {
    takesOver: false,
  }).catch(async (error: unknown) => {
    const cause = describeError(error);
    if (isSwapped) throw new Error(`the data was replaced, but ${app.name} was not started again: ${cause}`);
    if (error instanceof SwapUnknownError)
      throw new Error(`${target.service} has its old data, or else the new and the database ${kept}: ${cause}`);
    await engine.discard(loaded).catch(() => undefined);
    throw new Error(`the data was not replaced: ${cause}`);
  });
  if (judge) await report({ type: "progress", text: `waiting for ${app.name} to serve` });
  const outcome = await judge?.();
  if (outcome?.hasFailed) {
    const why = appCommand("why", app);
    throw new Error(
      `the data was replaced, but ${outcome.text}. If the dump is older than the app, migrate it. See: ${why}`,
    );
  }
  await report({ type: "progress", text: outcome?.text ?? `${app.name} was started again, and was not checked` });
}

function keptText({ namespace, app, service, database }: DatabaseTarget, kept: string): string {
  const command = (verb: string, ...args: string[]) =>
    wherryCommand(["db", verb, `${app}/${service}`, ...args], namespaceToName({ name: app, namespace }));
  // Windows PowerShell would replace the non-ASCII characters of a dump in a pipe.
  const file = `${kept}.sql`;
  const importBack = command("import", file, "--yes", ...(database ? ["--database", database] : []));
  return [
    `the replaced data is kept as the database ${kept}`,
    `  To bring it back: ${command("dump", "--database", kept, "--to", file)}`,
    `    and then: ${importBack}`,
    `  To delete it: echo 'DROP DATABASE ${kept}' | ${command("shell")}`,
  ].join("\n");
}
