/** Finds what the logs say about a period, for `wherry why` and the console alike. See DESIGN.md. */
import { type Incident, incidentIds } from "../../wherry_api/cluster/incidents.ts";
import {
  isUnwritten,
  type LogGap,
  type LogLine,
  type LogPage,
  type LogQuery,
  maxLogPageLines,
  type RequestGroup,
} from "../../wherry_api/metrics/logs.ts";
import { type CountedLine, errorWords, LinePatterns } from "./line_patterns.ts";
import { isExit, minuteMs, type Period, slackMs, type Trouble } from "./past.ts";

/** Searches the app's logs. Resolves to undefined if that fails. */
export type LogSearch = (query: Partial<LogQuery>) => Promise<LogPage | undefined>;

export interface NewLine {
  readonly atMs: number;
  readonly service: string;
  readonly text: string;
  readonly count: number;
}

export interface NewLines {
  /** Those that most likely explain the period come first. */
  readonly lines: readonly NewLine[];
  /** The services that have such lines, but no log before the period. */
  readonly uncompared: readonly string[];
  readonly gaps: readonly LogGap[];
}

/** What takes an app down is often logged a little before Wherry sees the outage. */
export const logStartMs = ({ startMs, downMs }: Trouble) => startMs - (downMs > 0 ? slackMs : 0);

export async function readNewLines(
  search: LogSearch,
  period: Trouble,
  incidents: readonly Incident[],
): Promise<NewLines> {
  const query = { distinct: true, limit: maxLogPageLines };
  const sinceMs = logStartMs(period);
  const during = await search({ ...query, order: "oldest", sinceMs, untilMs: period.endMs });
  const before = during?.lines.length ? await search({ ...query, order: "newest", untilMs: sinceMs }) : undefined;
  const exitsMs = incidents.filter(isExit).map(({ startMs }) => startMs);
  const fullDisk = incidents.find(({ id }) => id === incidentIds.fullDisk);
  const gaps = (during?.gaps ?? []).map((gap) =>
    fullDisk && isUnwritten(gap) ? { ...gap, message: fullDisk.text } : gap,
  );
  return { ...newLinesOf(during?.lines ?? [], before?.lines ?? [], period, exitsMs), gaps };
}

/** Merges the nodes' answers. */
function patternsByService(lines: readonly LogLine[]): Map<string, ReadonlyMap<string, CountedLine>> {
  const services = [...Map.groupBy(lines, ({ service }) => service)].map(([service, own]) => {
    const patterns = new LinePatterns();
    for (const { text, atMs, repeats } of own)
      patterns.add({ text, firstMs: atMs, lastMs: atMs, count: 1, ...repeats });
    return [service, patterns.byPattern] as const;
  });
  return new Map(services);
}

/** Concurrent writers, or a torn entry, append a whole line to all or a part of another. */
function joinedLineTest(known: readonly string[]): (pattern: string) => boolean {
  const letters = (pattern: string) => pattern.replace(/\P{L}/gu, "");
  const starts = known.map(letters);
  // A number at the end of the first line takes the first word of the second into its "#".
  const ends = [...starts, ...known.map((one) => letters(one.replace(/^\w+/, "")))].filter(Boolean);
  return (pattern) => {
    const own = letters(pattern);
    const heads = ends.flatMap((end) => (own.endsWith(end) && own !== end ? own.slice(0, -end.length) : []));
    return !errorWords.test(pattern) && heads.some((head) => starts.some((start) => start.startsWith(head)));
  };
}

/** `exitsMs` are the times of crashes, in whole seconds. */
function newLinesOf(
  during: readonly LogLine[],
  before: readonly LogLine[],
  period: Trouble,
  exitsMs: readonly number[],
): Omit<NewLines, "gaps"> {
  const services = patternsByService(during);
  const earlier = patternsByService(before);
  const sinceMs = logStartMs(period);
  const ranked = [...services].flatMap(([service, all]) => {
    const patterns = [...all].filter(([pattern]) => pattern !== "");
    const known = earlier.get(service) ?? new Map<string, CountedLine>();
    const startMs = Math.min(...[...known.values()].map(({ firstMs }) => firstMs));
    const isJoined = joinedLineTest([...known.keys()]);
    const fresh = patterns.flatMap(([pattern, line]) => (known.has(pattern) || isJoined(pattern) ? [] : line));
    // The same trouble may have come before, or have begun before the period.
    const unusual = patterns.flatMap(([pattern, line]) => {
      const { firstMs = 0, lastMs = 0 } = known.get(pattern) ?? {};
      const wasSilent = line.firstMs - lastMs > Math.max(slackMs, (10 * (line.lastMs - line.firstMs)) / line.count);
      const isRecent = sinceMs - firstMs < Math.min(60 * minuteMs, (sinceMs - startMs) / 2);
      const isOfStart = firstMs - startMs < minuteMs && line.count < 3;
      return known.has(pattern) && errorWords.test(line.text) && (wasSilent || isRecent) && !isOfStart ? line : [];
    });
    const lastWords = exitsMs.map((exitMs) => fresh.findLast(({ firstMs }) => Math.abs(firstMs - exitMs) < 1000));
    // The earlier log lacks the lines of a start if that was more than a week ago.
    const followsExit = ({ firstMs }: CountedLine) =>
      exitsMs.some((ms) => firstMs >= ms + 1000 && firstMs < ms + 30_000);
    const scoreOf = (line: CountedLine) =>
      (errorWords.test(line.text) ? 4 : Number(/warn/i.test(line.text))) +
      (lastWords.includes(line) ? 3 : 0) -
      (followsExit(line) || unusual.includes(line) ? 2 : 0);
    return [...fresh, ...(fresh.some(({ text }) => errorWords.test(text)) ? [] : unusual)]
      .filter((line) => line.lastMs >= period.startMs || errorWords.test(line.text) || lastWords.includes(line))
      .map((line) => ({ line, score: scoreOf(line) }))
      .sort((a, b) => b.score - a.score || b.line.count - a.line.count)
      .map(({ line: { firstMs: atMs, text, count }, score }, place) => ({
        line: { atMs, service, text, count },
        // A noisy service must not hide the first line of another.
        score: score + (place === 0 ? 2.5 : 0),
      }));
  });
  return {
    lines: ranked.sort((a, b) => b.score - a.score || b.line.count - a.line.count).map(({ line }) => line),
    uncompared: [...new Set(ranked.map(({ line }) => line.service))].filter((service) => !earlier.has(service)),
  };
}

export const uncomparedText = (services: readonly string[]) =>
  `there is no earlier log of ${services.join(" and ")} to compare with, so ordinary lines may be listed too`;

/** The paths that answered after a second or more, longest total wait first. WebSockets are left out. */
export async function readSlowPaths(search: LogSearch, { startMs, endMs }: Period): Promise<RequestGroup[]> {
  const regex = " \\d{4,} \\d+ [^ ]+$";
  const page = await search({
    stream: "requests",
    status: "2xx,3xx,4xx",
    regex,
    groups: true,
    sinceMs: startMs,
    untilMs: endMs,
  });
  return (page?.groups ?? []).toSorted((a, b) => (b.totalMs ?? 0) - (a.totalMs ?? 0));
}

export const slownessText = ({ totalMs, count }: RequestGroup) =>
  totalMs ? `${(totalMs / count / 1000).toFixed(1)} s on average` : "1 s or more";
