/** Decides which saved files go where. It is pure. */
import { badRequest } from "../../../kinds/meta/status_error.ts";
import { type FileSet, isDataFile, type WrittenFile } from "../../../wherry_api/storage/app_files.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import type {
  Decision,
  Move,
  PlannedPath,
  PlanRequest,
  Version,
} from "../../../wherry_api/storage/restore_files_api.ts";
import { hsqldbSuffixes } from "../node/content.ts";
import { type Destination, type FindDestination, notWritable } from "./mounts.ts";
import { journalSuffixes } from "./operations.ts";

/** One container's file, followed by its journals. */
export interface Copy {
  readonly set: FileSet;
  readonly files: readonly [WrittenFile, ...WrittenFile[]];
}

/** A file in a volume, and the copies that could go there. Services that share the volume share its steps. */
export interface Step {
  readonly service: string;
  readonly path: string;
  readonly destination: Destination;
  readonly copies: readonly Copy[];
  /** Copies that were restored there before, and that `--from` does not name. The chosen one takes their place. */
  readonly earlier: readonly Copy[];
  readonly existing: readonly WrittenFile[];
}

export interface Omission {
  readonly path: string;
  /** Undefined if the path is in no volume. */
  readonly reason: string | undefined;
}

function copiesIn(set: FileSet): Copy[] {
  const byPath = new Map(set.files?.map((file) => [file.path, file]));
  const journalsOf = (path: string) => journalSuffixes.flatMap((suffix) => byPath.get(path + suffix) ?? []);
  const journals = new Set([...byPath.keys()].flatMap(journalsOf));
  return [...byPath.values()].flatMap((file) =>
    journals.has(file) ? [] : { set, files: [file, ...journalsOf(file.path)] },
  );
}

/** An HSQLDB database is named by its script, and its other files move with that. */
function withParts(move: Move): Move[] {
  const withoutSuffix = (path: string) => /^(.+)\.script$/s.exec(path)?.[1];
  const from = withoutSuffix(move.from);
  const to = withoutSuffix(move.to);
  if (from === undefined || to === undefined) return [move];
  return hsqldbSuffixes.map((suffix) => ({ from: from + suffix, to: to + suffix }));
}

function moved(path: string, moves: readonly Move[]): string {
  const [move] = moves.filter(({ from }) => isWithin(path, from)).sort((a, b) => b.from.length - a.from.length);
  return move === undefined ? path : move.to + path.slice(move.from.length);
}

const isMissed = (file: WrittenFile, reason: string | undefined) =>
  isDataFile(file) && !(reason === notWritable && file.bytes === 0);

/** `sets` has the newest first. The steps have no `existing` files yet. */
export function planSteps(sets: readonly FileSet[], { moves, from }: PlanRequest, find: FindDestination) {
  const saved = sets.filter(({ state }) => state === "saved");
  const all = saved.flatMap(copiesIn);
  const unknown = from.find((prefix) => saved.filter(({ id }) => id.startsWith(prefix)).length !== 1);
  if (unknown !== undefined) throw badRequest(`--from ${unknown} must name exactly one container with saved files`);
  const isSaved = (move: Move) => all.some(({ files }) => isWithin(files[0].path, move.from));
  const idle = moves.find((move) => !withParts(move).some(isSaved));
  if (idle !== undefined) throw badRequest(`--move names ${idle.from}, but no saved file has that path`);

  const steps = new Map<string, Step>();
  const omissions: Omission[] = [];
  const allMoves = moves.flatMap(withParts);
  for (const copy of all) {
    const { service, id } = copy.set;
    const [file] = copy.files;
    const isSettled = file.isRestored || file.isDeclined;
    const isOffered = !isSettled || from.some((prefix) => id.startsWith(prefix));
    if (!isOffered && !file.isRestored) continue;
    const path = moved(file.path, allMoves);
    const found = find(service, path) ?? (path === file.path ? undefined : `${service} has no volume there`);
    const isOrphan = file.journalOf !== undefined || (!file.kind && /-(wal|shm)$/.test(path));
    const destination = found && isOrphan ? "it is a journal whose database was not saved" : found;
    if (typeof destination !== "object") {
      // Docker leaves an empty file below each mounted one.
      if (isOffered && (isMissed(file, destination) || (destination && destination !== notWritable)))
        omissions.push({ path, reason: destination });
      continue;
    }
    const key = destination.node + destination.storagePath + path.slice(destination.mount.mountPath.length + 1);
    const step = steps.get(key) ?? { service, path, destination, copies: [], earlier: [], existing: [] };
    if (step.copies.some(({ set }) => set === copy.set)) throw badRequest(`--move sends two files of ${id} to ${path}`);
    const list = isOffered ? "copies" : "earlier";
    steps.set(key, { ...step, [list]: [...step[list], copy] });
  }
  const withLaterWork = new Set(saved.filter(({ files }) => files?.some((file) => !file.isFromStart)));
  const offered = [...steps.values()].filter(({ copies }) => copies.length > 0);
  return { steps: offered.map((step) => withDefaultFirst(step, withLaterWork)), omissions };
}

/** Of the files that only starts have written, the default is from a container that wrote something later. */
function withDefaultFirst(step: Step, withLaterWork: ReadonlySet<FileSet>): Step {
  if (step.copies.length < 2 || needsChoice(step)) return step;
  const hasLaterWork = ({ set }: Copy) => Number(withLaterWork.has(set));
  return { ...step, copies: step.copies.toSorted((a, b) => hasLaterWork(b) - hasLaterWork(a)) };
}

/** Whether the app has changed a named copy since it was restored. Repeating the command must not undo that work. */
export const hasChangedSince = (step: Step): boolean =>
  step.existing.length > 0 &&
  step.earlier.length === 0 &&
  step.copies.some((copy) => copy.files[0].isRestored && !isInVolume(step, copy));

/** SQLite rebuilds the shared memory file, and ignores an empty journal. */
const contentOf = (files: readonly WrittenFile[]) =>
  files
    .filter(({ path, bytes }, index) => index === 0 || (bytes > 0 && !path.endsWith("-shm")))
    .map(({ digest }) => digest ?? "unknown")
    .join();

export const isInVolume = ({ existing }: Step, { files }: Copy): boolean => contentOf(existing) === contentOf(files);
const isFromStart = ({ files }: Copy) => files.every((file) => file.isFromStart);

/** A file that only starts have written needs no choice, unless it is a database. */
const needsChoice = ({ copies }: Step) =>
  new Set(copies.map(({ files }) => contentOf(files))).size > 1 &&
  copies.some((copy) => !isFromStart(copy) || copy.files[0].kind === "database");

export const versionOf = (files: readonly WrittenFile[]): Version => ({
  bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
  modifiedMs: Math.max(...files.map(({ modifiedMs }) => modifiedMs)),
});

export const describeStep = (step: Step): PlannedPath => ({
  service: step.service,
  path: step.path,
  copies: step.copies.map((copy) => ({
    ...versionOf(copy.files),
    container: copy.set.id,
    isInVolume: isInVolume(step, copy),
    isFromStart: isFromStart(copy),
  })),
  needsChoice: needsChoice(step),
  ...(step.existing.length > 0 && { existing: versionOf(step.existing) }),
});

export interface DecidedStep extends Step {
  readonly copy: Copy;
  readonly replaces: boolean;
}

/** Returns undefined if the step needs an answer that `decision` does not give. */
export function decide(step: Step, decision: Decision | undefined): DecidedStep | undefined {
  const only = needsChoice(step) ? undefined : step.copies[0];
  const copy = decision === undefined ? only : step.copies.find(({ set }) => set.id === decision.container);
  const replaces = decision?.replaces ?? false;
  return copy && (replaces || step.existing.length === 0 || isInVolume(step, copy))
    ? { ...step, copy, replaces }
    : undefined;
}
