/** Finds the periods in which an app had trouble, and its uptime. `wherry why` and the console share this. Pure. */

import { type Incident, type IncidentList, incidentIds } from "../../wherry_api/cluster/incidents.ts";
import type { AppSeries } from "../../wherry_api/metrics/app_series.ts";

export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

export interface Trouble extends Period {
  /** How long the app was down in the period. */
  readonly downMs: number;
  /** How many separate outages `downMs` adds up. */
  readonly outages?: number | undefined;
  readonly requests: number;
  /** The requests that got a 5xx status. */
  readonly failures: number;
  /** How long the requests took, if that was far longer than usual. */
  readonly slowMs?: number | undefined;
  /** The fault with which the period's outage began, or else the period. */
  readonly cause?: Incident | undefined;
}

export interface IncidentScope {
  /** The app's name, and those of its workloads and other objects. */
  readonly names: readonly string[];
  /** Whether everything in the namespace counts, so also a service that no longer exists. */
  readonly hasWholeNamespace: boolean;
  /** Whether it has visitors. If so, a worker that is down is no outage. */
  readonly isSite: boolean;
}

export const uptimeDays = 30;
export const minuteMs = 60_000;
export const dayMs = 86_400_000;
/** Errors that are at most this far apart are one period. It is also how late a finding can start. */
export const slackMs = 2 * minuteMs;
/** A node looks for killed processes and a full disk every ten seconds. */
const faultMarginMs = 15_000;
/** A release is suspected of the trouble that begins within this time. */
export const releaseLeadMs = 15 * minuteMs;
/** A request that is held open for this long is probably a long poll. */
const longPollMs = 20_000;

/** The faults that can cause trouble. An earlier one is more likely the cause of a later one than its effect. */
const faultIds: readonly string[] = ["FailedOver", incidentIds.fullDisk, incidentIds.outOfMemory, incidentIds.crash];
export const isFault = ({ id }: Incident) => faultIds.includes(id);
const deepestFirst = (a: Incident, b: Incident) => faultIds.indexOf(a.id) - faultIds.indexOf(b.id);
export const isExit = ({ id }: Incident) => id === incidentIds.crash || id === incidentIds.outOfMemory;

/** Each reboot of a server, or each change of a password, causes these for a few minutes. */
const isPassingRisk = ({ id, startMs, endMs = Number.POSITIVE_INFINITY }: Incident) =>
  /^(AppUnprotected|FailoverNotArmed|VolumeBehind|VolumeNoStandby|PasswordChangeUnfinished)$/.test(id) &&
  endMs - startMs < 10 * minuteMs;

/** An incident without a namespace is about the servers, and one without a name is about its whole namespace. */
export function incidentsOf(all: readonly Incident[], scope: IncidentScope): Incident[] {
  const failovers = all.filter(({ lostServer }) => lostServer !== undefined);
  const isToldByFailover = ({ id, name, startMs }: Incident) =>
    id === "NodeNotReady" &&
    failovers.some((one) => one.lostServer === name && Math.abs(one.startMs - startMs) <= slackMs);
  const fullDisks = all.filter(({ id }) => id === incidentIds.fullDisk);
  const repeatsFullDisk = ({ id, startMs }: Incident) =>
    id === "DiskPressure" &&
    fullDisks.some((full) => startMs >= full.startMs - minuteMs && startMs <= (full.endMs ?? startMs) + slackMs);
  return all
    .filter((one) => !isPassingRisk(one) && !isToldByFailover(one) && !repeatsFullDisk(one))
    .filter(({ namespace, name }) => scope.hasWholeNamespace || !namespace || !name || scope.names.includes(name))
    .map((one) => (!scope.isSite && one.id === "AppDown" ? { ...one, isOutage: true } : one));
}

/** Adds those of an app's own list of releases that are from before the recording began. It is newest first. */
export function withReleases(recorded: readonly Incident[], releases: readonly Incident[]): Incident[] {
  const isSame = (a: Incident, b: Incident) => a.id === b.id && a.startMs === b.startMs;
  const first = releases.at(-1);
  return [...recorded, ...releases.filter((one) => !recorded.some((other) => isSame(one, other)))]
    .map((one) => (first && isSame(one, first) ? { ...one, isFirstRelease: true } : one))
    .sort((a, b) => a.startMs - b.startMs);
}

export const periodOf = ({ startMs, endMs }: Incident, nowMs: number): Period => ({ startMs, endMs: endMs ?? nowMs });
export const overlaps = (a: Period, b: Period) => a.startMs <= b.endMs && b.startMs <= a.endMs;

function merged(periods: readonly Period[], gapMs: number): Period[] {
  const result: Period[] = [];
  for (const { startMs, endMs } of periods.toSorted((a, b) => a.startMs - b.startMs)) {
    const last = result.at(-1);
    if (last === undefined || startMs > last.endMs + gapMs) result.push({ startMs, endMs });
    else result[result.length - 1] = { startMs: last.startMs, endMs: Math.max(last.endMs, endMs) };
  }
  return result;
}

/** The time in `within` that at least one of the periods covers. */
const coveredMs = (periods: readonly Period[], within: Period) =>
  merged(periods, 0).reduce(
    (sum, { startMs, endMs }) => sum + Math.max(0, Math.min(endMs, within.endMs) - Math.max(startMs, within.startMs)),
    0,
  );

/** The outages, with those that follow each other closely as one, as in a crash loop. */
export const outagesOf = (incidents: readonly Incident[], nowMs: number, gapMs = slackMs): Period[] =>
  merged(
    incidents.flatMap((one) => (one.isOutage ? periodOf(one, nowMs) : [])),
    gapMs,
  );

export interface Uptime {
  /** 30 days ago, or later for a new app or cluster. */
  readonly sinceMs: number;
  /** Rounded down to two decimals, so that 100 means no outage. */
  readonly percent: number;
  readonly outages: number;
  readonly downMs: number;
  /** The time that is left out, because nothing was recorded. */
  readonly unknownMs: number;
}

/** Undefined if nothing has been recorded yet. */
export function uptimeOf({ incidents = [], recordedSinceMs }: IncidentList, nowMs: number): Uptime | undefined {
  const within = { startMs: Math.max(recordedSinceMs ?? nowMs, nowMs - uptimeDays * dayMs), endMs: nowMs };
  const down = outagesOf(incidents, nowMs, 0);
  const unwatched = incidents.flatMap((one) => (one.id === incidentIds.notWatched ? periodOf(one, nowMs) : []));
  const downMs = coveredMs(down, within);
  const unknownMs = coveredMs([...down, ...unwatched], within) - downMs;
  const knownMs = nowMs - within.startMs - unknownMs;
  if (knownMs <= 0) return undefined;
  const outages = outagesOf(incidents, nowMs).filter((outage) => overlaps(outage, within)).length;
  const percent = Math.floor(((knownMs - downMs) * 10_000) / knownMs) / 100;
  return { sinceMs: within.startMs, percent, outages, downMs, unknownMs };
}

type Counts = Pick<AppSeries, "fromMs" | "stepMinutes" | "requests" | "serverErrors" | "medianMs" | "p95Ms">;

function stepsOf(series: readonly Counts[]) {
  const durations = series.flatMap(({ p95Ms }) => p95Ms.filter((ms) => ms !== null)).sort((a, b) => a - b);
  const slowFromMs = Math.max(1000, 5 * (durations[Math.floor((durations.length - 1) / 2)] ?? 0));
  return series.flatMap(({ fromMs, stepMinutes, requests, serverErrors, medianMs, p95Ms }) =>
    requests.map((count, step) => {
      const startMs = fromMs + step * stepMinutes * minuteMs;
      const tailMs = p95Ms[step] ?? 0;
      const tookMs = tailMs < longPollMs ? tailMs : (medianMs[step] ?? 0);
      const slowMs = count >= 5 && tookMs >= slowFromMs ? tookMs : 0;
      const failures = serverErrors[step] ?? 0;
      return { startMs, endMs: startMs + stepMinutes * minuteMs, requests: count, failures, slowMs };
    }),
  );
}

/** What the app's visitors met in each period. `series` must not overlap each other. */
export function measure(
  periods: readonly Period[],
  series: readonly Counts[],
  incidents: readonly Incident[],
  nowMs: number,
): Trouble[] {
  const steps = stepsOf(series);
  const outages = outagesOf(incidents, nowMs, 0);
  return periods.map((period) => {
    const own = steps.filter(({ startMs, endMs }) => startMs < period.endMs && period.startMs < endMs);
    const sum = (name: "requests" | "failures") => own.reduce((total, step) => total + step[name], 0);
    const counts = { requests: sum("requests"), failures: sum("failures") };
    const slowMs = Math.max(0, ...own.map((step) => step.slowMs)) || undefined;
    const down = outages.filter((outage) => overlaps(outage, period));
    const cause = causeOf(incidents, period, down[0]?.startMs);
    return { cause, ...period, downMs: coveredMs(down, period), outages: down.length, ...counts, slowMs };
  });
}

/** The fault that coincides with the start of the period's outage, or else with that of the period. */
function causeOf(incidents: readonly Incident[], period: Period, outageMs = 0): Incident | undefined {
  const atMs = Math.max(period.startMs, outageMs);
  const beginning = { startMs: atMs - minuteMs, endMs: Math.min(period.endMs, atMs + minuteMs + faultMarginMs) };
  const wasOver = ({ endMs = atMs }: Incident) => Number(endMs < atMs - 2 * faultMarginMs);
  return (
    incidents
      .filter((one) => isFault(one) && overlaps(periodOf(one, period.endMs), beginning))
      // A worker that has been crashing for hours is not why the site fails now.
      .filter((one) => !isExit(one) || one.startMs >= period.startMs - 5 * minuteMs)
      .sort((a, b) => wasOver(a) - wasOver(b) || deepestFirst(a, b))[0]
  );
}

/** The periods with an outage, failed or slow requests, and those of the faults that had none, oldest first. */
export function troublesOf(series: readonly Counts[], incidents: readonly Incident[], within: Period, nowMs: number) {
  const steps = stepsOf(series);
  const failing = merged([...steps.filter(({ failures }) => failures > 0), ...outagesOf(incidents, nowMs)], slackMs);
  // Slowness does not extend a failing period, whose start dates its cause.
  const slow = steps.filter((step) => step.slowMs > 0 && coveredMs(failing, step) === 0);
  const periods = [...failing, ...merged(slow, 0)]
    .filter((period) => overlaps(period, within))
    .map(({ startMs, endMs }) => ({ startMs: Math.max(startMs, within.startMs), endMs: Math.min(endMs, nowMs) }));
  const isTold = (fault: Incident) =>
    periods.some(({ startMs, endMs }) => fault.startMs >= startMs - minuteMs && fault.startMs <= endMs);
  const faults = incidents.filter((one) => isFault(one) && overlaps(periodOf(one, nowMs), within) && !isTold(one));
  // A fault that comes back is explained once, the last time.
  const latest = [...Map.groupBy(faults, ({ text }) => text).values()].flatMap((same) => same.slice(-1));
  const starts = latest.map(({ startMs }) => ({ startMs, endMs: startMs }));
  // Faults that begin together share a period. Its margins take in the lines that were logged about them.
  const quiet = merged(starts, faultMarginMs).map((begin) => {
    const own = latest.filter(({ startMs }) => startMs >= begin.startMs && startMs <= begin.endMs);
    const endMs = Math.min(nowMs, Math.max(...own.map((one) => one.endMs ?? nowMs)) + faultMarginMs);
    return { startMs: begin.startMs - faultMarginMs, endMs, cause: own.sort(deepestFirst)[0] };
  });
  return [...measure(periods, series, incidents, nowMs), ...measure(quiet, [], [], nowMs)].sort(
    (a, b) => a.startMs - b.startMs,
  );
}

/** A minute of an outage weighs as much as ten failed requests, and slowness as much as one. */
export function worstFirst(troubles: readonly Trouble[]): Trouble[] {
  const weight = ({ downMs, failures, slowMs }: Trouble) => failures + (10 * downMs) / minuteMs + (slowMs ? 1 : 0);
  return troubles.toSorted((a, b) => weight(b) - weight(a) || b.startMs - a.startMs);
}

/** The request counts tell this finding's story more exactly. */
export const isToldByCounts = ({ id }: Incident) => id === "RequestsFail";

/** What began in the period or shortly before it, and so may explain it. */
export function incidentsAround(incidents: readonly Incident[], { startMs, endMs }: Period): Incident[] {
  return incidents.filter((one) => {
    const leadMs = one.id === incidentIds.release ? releaseLeadMs : 5 * minuteMs;
    const isOver = (one.endMs ?? endMs) < startMs;
    if (isToldByCounts(one) || one.isFirstRelease || one.startMs > endMs) return false;
    // A problem that had ended, such as an earlier reboot, explains nothing.
    if (isOver && one.id !== incidentIds.release) return (one.endMs ?? 0) >= startMs - minuteMs && isFault(one);
    return one.startMs >= startMs - leadMs || (!isOver && (one.isOutage || isFault(one)));
  });
}

/** Such as "40 s", "5 min" and "3 h 20 min". */
export function durationText(ms: number): string {
  const minutes = Math.round(ms / minuteMs);
  if (ms < minuteMs) return `${Math.max(1, Math.floor(ms / 1000))} s`;
  if (minutes < 120) return `${minutes} min`;
  if (minutes >= 48 * 60) return `${Math.round(minutes / 1440)} days`;
  return `${Math.floor(minutes / 60)} h${minutes % 60 === 0 ? "" : ` ${minutes % 60} min`}`;
}

export const counted = (count: number, noun: string) =>
  `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

/** Kills of a container's processes that follow each other closely are recorded as one. */
export const incidentText = ({
  id,
  text,
  count = 1,
}: Pick<Incident, "text" | "count"> & { id?: string | undefined }) =>
  count > 1 ? `${text} (${id === incidentIds.outOfMemory ? "at least " : ""}${counted(count, "time")})` : text;

/** Whether visitors noticed nothing. */
export const isQuiet = ({ downMs, failures, slowMs = 0 }: Trouble) => downMs + failures + slowMs === 0;

/** Such as "down for 5 min, and 57 of 812 requests failed". */
export function troubleText(trouble: Trouble): string {
  const { downMs, outages = 0, requests, failures, slowMs, cause } = trouble;
  if (cause !== undefined && isQuiet(trouble)) return incidentText(cause);
  if (slowMs && downMs + failures === 0)
    return `requests took about ${durationText(slowMs + 500)}, far longer than usual`;
  const failed = `${failures.toLocaleString("en")} of ${counted(requests, "request")} failed`;
  // A site is checked once a minute, which can miss much of a short outage.
  const total = `${downMs < slackMs ? "at least " : ""}${durationText(downMs)}`;
  const down = `down for ${total}${outages > 1 ? ` in ${outages} outages` : ""}`;
  return downMs === 0 ? failed : `${down}${failures === 0 ? "" : `, and ${failed}`}`;
}

/** Such as "99.98% in the last 30 days (2 outages, 9 min), not counting maintenance". */
export function uptimeText({ percent, sinceMs, outages, downMs, unknownMs }: Uptime, nowMs: number): string {
  const details = [
    ...(downMs === 0 ? [] : [`${counted(outages, "outage")}, ${durationText(downMs)}`]),
    ...(unknownMs === 0 ? [] : [`${durationText(unknownMs)} not recorded`]),
  ].join("; ");
  return `${percent}% in the last ${durationText(nowMs - sinceMs)}${details && ` (${details})`}, not counting maintenance`;
}

/** Returns functions that format "Fri 1 Jan 02:10", and "Fri 1 Jan 02:10 to 02:15". */
export function timeTexts(timeZone?: string) {
  const formatter = (options: Intl.DateTimeFormatOptions) => new Intl.DateTimeFormat("en-GB", { ...options, timeZone });
  const clock = formatter({ timeStyle: "short" }).format;
  const dayFormat = formatter({ weekday: "short", day: "numeric", month: "short" });
  const day = (ms: number) => dayFormat.format(ms).replace(",", "");
  const time = (ms: number) => `${day(ms)} ${clock(ms)}`;
  /** Leaves the day out if it is that of `nearMs`. */
  const near = (ms: number, nearMs: number) => (day(ms) === day(nearMs) ? clock(ms) : time(ms));
  const period = ({ startMs, endMs }: Period) =>
    time(startMs) === time(endMs) ? time(startMs) : `${time(startMs)} to ${near(endMs, startMs)}`;
  return { time, near, period };
}
