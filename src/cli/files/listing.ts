/** Formats the list of `wherry files`. */
import { gapText, visibleText } from "../../apps/check/outside_data/advice.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { humanDuration } from "../../lib/duration.ts";
import { type FileSet, isDataFile, type WrittenFile } from "../../wherry_api/storage/app_files.ts";

const maxRows = { data: 20, other: 5 };

export const sizeText = (files: readonly Pick<WrittenFile, "bytes">[]): string =>
  `${files.length} file${files.length === 1 ? "" : "s"}, ${formatBytes(files.reduce((sum, one) => sum + one.bytes, 0))}`;

/** Such as "web on n1, container 0123456789ab, saved 5m ago, expires in 6d23h". */
function setTitle({ service, node, id, state, startedMs, stoppedMs, expiresMs, isReplaced }: FileSet, nowMs: number) {
  const ago = (ms: number) => humanDuration(Math.max(0, nowMs - ms));
  const stopped = `${isReplaced ? "replaced by a restore" : "stopped"} ${ago(stoppedMs ?? nowMs)} ago, ${state === "saved" ? "saved" : "being saved"}`;
  const expiry = expiresMs === undefined ? "" : ` for another ${humanDuration(Math.max(0, expiresMs - nowMs))}`;
  const status = state === "running" ? `running for ${ago(startedMs)}` : stopped + expiry;
  return visibleText(`${service} on ${node}, ${isReplaced ? "files" : "container"} ${id}, ${status}`);
}

function rows(files: readonly WrittenFile[], max: number, noun: string): string[] {
  const shown = files.slice(0, max).map(({ path, bytes, isData, kind = isData ? "data" : "other", journalOf }) => {
    return `  ${(journalOf ? "journal" : kind).padEnd(8)}  ${formatBytes(bytes).padStart(7)}  ${visibleText(path)}`;
  });
  return files.length > max
    ? [...shown, `  and more ${noun}: ${sizeText(files.slice(max))} (-o json lists all)`]
    : shown;
}

/** Databases come first, and then other data. */
function setLines(set: FileSet, nowMs: number): string[] {
  const { files = [], gaps, restoredCount } = set;
  const databases = files.filter(({ kind }) => kind === "database");
  const uploads = files.filter((file) => isDataFile(file) && file.kind !== "database");
  const others = files.filter((file) => !isDataFile(file));
  return [
    `${setTitle(set, nowMs)}: ${sizeText(files)}${restoredCount ? `, ${restoredCount} restored` : ""}`,
    ...rows([...databases, ...uploads], maxRows.data, "data"),
    ...rows(others, maxRows.other, "that is not data"),
    ...gaps.map((gap) => `  warning: ${gapText(gap)}`),
  ];
}

/** The containers with data come first. */
export function listingText(sets: readonly FileSet[], nowMs: number): string {
  const rank = ({ files = [] }: FileSet) => Number(!files.some(isDataFile));
  const sorted = sets.toSorted((a, b) => rank(a) - rank(b));
  return sorted.map((set) => setLines(set, nowMs).join("\n")).join("\n\n");
}
