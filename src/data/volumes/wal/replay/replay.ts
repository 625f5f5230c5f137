/** Replays a log into a staged base, on the node, and judges where PostgreSQL has stopped. */
import { rfc3339 } from "../../../../env/clock.ts";
import { describeError } from "../../../../env/log.ts";
import type { RuntimeStream } from "../../../../node/container/runtime.ts";
import type { Replayed } from "../../../../wherry_api/storage/continuous_backup.ts";
import type { Repository } from "../../repository/repository.ts";
import type { RestoreFiles } from "../../restore/files.ts";
import type { RestoreProgress } from "../../restore/operations.ts";
import { type ArchiveEffects, type Segment, withArchive, withoutConflicts } from "../archive.ts";
import { Conversation } from "../conversation.ts";
import type { Replay, WalBase } from "../operations.ts";
import { later } from "../periods.ts";
import { replayError, secondBefore } from "./failure.ts";
import { replayCommand } from "./script.ts";

export interface ReplayContainers {
  /** Runs the command in the directory, as its owner, without a network. The container is gone when this settles. */
  run<T>(
    container: { readonly image: string; readonly directory: string; readonly command: readonly string[] },
    work: (stream: RuntimeStream) => Promise<T>,
  ): Promise<T>;
}

export interface ReplayEffects extends ArchiveEffects {
  readonly containers: ReplayContainers;
  readonly files: Pick<RestoreFiles, "kindOf">;
  /** Returns a name under which the node has the base's image. */
  findImage(wal: WalBase, repository: Repository, signal: AbortSignal): Promise<string>;
}

export interface StagedBase {
  readonly replay: Replay;
  readonly repository: Repository;
  /** The root of the restored item. */
  readonly root: string;
  /** Restores the base again. */
  restage(): Promise<unknown>;
  report(progress: RestoreProgress): void;
  readonly signal: AbortSignal;
}

const prefetchedSegments = 4;
const progressEveryMs = 1000;
const stallLimitMs = 3_600_000;

/** PostgreSQL knows no names of time zones when it reads its settings. */
const timeTarget = (time: string) => `recovery_target_time=${time.replace("T", " ").replace("Z", "+00")}`;

/** Stops at a missing or damaged segment, and returns it as a problem, which `requireReplayed` judges. */
export function replayLog(effects: ReplayEffects, base: StagedBase): Promise<Replayed> {
  return replay(effects, base).catch((error: unknown) => {
    base.signal.throwIfAborted();
    throw replayError(base.replay, describeError(error));
  });
}

async function replay(effects: ReplayEffects, base: StagedBase): Promise<Replayed> {
  const { repository, signal } = base;
  const { wal, at } = base.replay;
  const image = await effects.findImage(wal, repository, signal);
  const { segments } = withoutConflicts(await withArchive(effects, repository, signal, (one) => one.list(wal.series)));
  const onSegment = progressReporter(effects, base, segments);
  const run = (...target: string[]) => runPostgres(effects, base, { image, segments, onSegment }, target);

  let result = await (at === undefined ? run() : run(timeTarget(at)));
  if (result.lacksTarget) {
    const { lastCommit } = result;
    result = await run();
    result.lastCommit ??= lastCommit;
  } else if (result.stoppedAt !== undefined && result.invalid !== undefined && result.lastCommit !== undefined) {
    // DROP DATABASE removes files before it commits. Only a transaction's ID makes PostgreSQL stop after a commit.
    const { lastCommit } = result;
    await base.restage();
    const { stoppedAt } = await run(
      timeTarget(lastCommit),
      "recovery_target_inclusive=off",
      "recovery_target_action=shutdown",
    );
    if (stoppedAt !== undefined) result = await run(`recovery_target_xid=${stoppedAt}`);
  }
  const { isPromoted, stoppedAt, invalid, lastAsked, errors } = result;
  if (!isPromoted) throw new Error(`PostgreSQL has failed: ${errors}`);

  const lastCommit = result.lastCommit && rfc3339(Date.parse(result.lastCommit));
  const reached = later(wal.capturedAt, lastCommit);
  if (stoppedAt !== undefined && invalid !== undefined)
    throw new Error(`the database ${invalid} was being dropped at that time. Try --at ${secondBefore(reached)}`);
  const last = segments.at(-1);
  const logEnd = later(reached, last && rfc3339(last.timeMs));
  const target = at && rfc3339(Date.parse(at));
  if (target !== undefined && stoppedAt !== undefined) return { time: target, lastCommit, logEnd };
  // PostgreSQL takes a missing or invalid segment for the end of the log. It has read the last if it asks for more.
  if (last !== undefined && last.name > wal.segment && lastAsked > last.name)
    return { time: target !== undefined && target < logEnd ? target : logEnd, lastCommit, logEnd };
  const state = segments.some(({ name }) => name === lastAsked) ? "damaged" : "missing";
  const problem = `the segment ${lastAsked} of the series ${wal.series} is ${state}, so the log ends at ${reached}`;
  return { time: reached, lastCommit, logEnd, problem, damagedSegment: lastAsked };
}

function progressReporter(
  { clock }: ReplayEffects,
  { replay: { wal, at }, report }: StagedBase,
  all: readonly Segment[],
) {
  const endMs = at === undefined ? Number.POSITIVE_INFINITY : Date.parse(at);
  const segments = all.filter(({ name, timeMs }) => name >= wal.segment && timeMs <= endMs);
  const startMs = clock.monotonicMs();
  let reportedMs = -progressEveryMs;
  return (segment: Segment) => {
    const elapsedMs = clock.monotonicMs() - startMs;
    if (elapsedMs - reportedMs < progressEveryMs || !segments.includes(segment)) return;
    reportedMs = elapsedMs;
    report({
      doneBytes: segments.indexOf(segment),
      totalBytes: segments.length,
      elapsedMs,
      logTime: rfc3339(segment.timeMs),
    });
  };
}

interface Run {
  isPromoted: boolean;
  /** True if the log has no commit after the target. */
  lacksTarget: boolean;
  /** The transaction at which PostgreSQL has reached its target. */
  stoppedAt?: string | undefined;
  /** With microseconds. */
  lastCommit?: string | undefined;
  /** A database that is half dropped. */
  invalid?: string | undefined;
  lastAsked: string;
  errors: string;
}

async function runPostgres(
  effects: ReplayEffects,
  { replay: { wal }, repository, root, signal }: StagedBase,
  { image, segments, onSegment }: { image: string; segments: readonly Segment[]; onSegment(segment: Segment): void },
  target: readonly string[],
): Promise<Run> {
  const run: Run = { isPromoted: false, lacksTarget: false, lastAsked: "", errors: "" };
  const readLogLine = (line: string) => {
    const [, day, time] = /^LOG: +last completed transaction was at log time ([\d-]+) ([\d:.]+)\+00$/.exec(line) ?? [];
    if (day !== undefined) run.lastCommit = `${day}T${time}Z`;
    run.stoppedAt ??= /^LOG: +recovery stopping \w+ \w+ of transaction (\d+)/.exec(line)?.[1];
    run.lacksTarget ||= /^FATAL: +recovery ended before configured recovery target/.test(line);
    if (/^(FATAL|PANIC):/.test(line)) run.errors ||= line;
  };
  let fetched = new Map<Segment, Promise<Buffer | undefined>>();
  const contentOf = (name: string) => {
    const index = segments.findIndex((segment) => segment.name === name);
    const wanted = index === -1 ? [] : segments.slice(index, index + prefetchedSegments);
    const start = (segment: Segment) => withArchive(effects, repository, signal, (archive) => archive.read(segment));
    fetched = new Map(wanted.map((segment) => [segment, fetched.get(segment) ?? start(segment)]));
    // An error counts only when PostgreSQL needs that segment.
    for (const content of fetched.values()) content.catch(() => undefined);
    if (wanted[0] !== undefined) onSegment(wanted[0]);
    return wanted[0] && fetched.get(wanted[0]);
  };
  const directory = await dataDirectoryIn(effects, root, wal.dataPath);
  await effects.containers.run({ image, directory, command: replayCommand(wal.user, target) }, async (stream) => {
    const script = new Conversation(stream, effects.clock, signal, readLogLine);
    for (let line: string | undefined = ""; line !== undefined; line = await script.nextLine(stallLimitMs)) {
      run.isPromoted ||= line === "promoted";
      run.invalid ??= /^invalid (.{1,63})/.exec(line)?.[1];
      const name = /^need ([0-9A-F]{24})$/.exec(line)?.[1];
      if (name === undefined) continue;
      if (name.startsWith(wal.segment.slice(0, 8))) run.lastAsked = later(run.lastAsked, name);
      const content = await contentOf(name);
      await script.send(content === undefined ? "none" : `${content[0] === 0x1f ? "gzip" : "zstd"} ${content.length}`);
      // A script that has failed cannot take it, and its own error says more.
      if (content !== undefined) await script.send(content, stallLimitMs).catch(() => undefined);
    }
    run.errors ||= script.errors.trim();
  });
  return run;
}

/** A tenant has written the files, so a link could lead anywhere on the node. */
async function dataDirectoryIn({ files }: ReplayEffects, root: string, dataPath: string): Promise<string> {
  let directory = root;
  for (const part of dataPath.split("/").filter(Boolean)) {
    directory += `/${part}`;
    if (part === ".." || (await files.kindOf(directory)) !== "directory")
      throw new Error(`the backup has no directory ${dataPath}`);
  }
  return directory;
}
