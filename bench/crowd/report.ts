/** Progress lines, the figures of each phase, and the table of aims. */
import type { Traffic, Visit } from "./visits.ts";

export const log = (text: string): void => console.log(`${new Date().toTimeString().slice(0, 8)} ${text}`);

export interface Phase extends Traffic {
  readonly name: string;
  /** The app that leaks. */
  readonly victim?: string | undefined;
  /** The duration of the phase's own work. */
  readonly seconds: number;
  readonly diskMbPerMinute: number;
  readonly swapMbPerMinute: number;
  /** What was killed or restarted, apart from the leaking app. */
  readonly casualties: readonly string[];
  /** Why the phase failed. */
  readonly error: string | undefined;
}

export interface Results {
  readonly apps: number;
  /** The phases on the full server before the restart. */
  readonly phases: Phase[];
  baseline?: Phase;
  restart?: { readonly seconds: number; readonly visits: readonly Visit[]; readonly missing: readonly string[] };
  compose?: { readonly held: number; readonly tried: number };
}

/** A failed request counts with the time that it took. NaN without visits. */
function percentile(visits: readonly Visit[], share: number): number {
  return visits.map(({ ms }) => ms).sort((a, b) => a - b)[Math.ceil(visits.length * share) - 1] ?? Number.NaN;
}

const figure = (value: number | undefined, unit = "") =>
  value === undefined || Number.isNaN(value) ? "-" : `${value.toFixed(value < 10 ? 1 : 0)}${unit}`;

const failuresOf = (visits: readonly Visit[]) => visits.filter(({ failure }) => failure !== undefined);

function table(rows: readonly (readonly string[])[]): string {
  const width = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const [head = "", ...body] = rows.map((row) => `| ${row.map((cell, at) => cell.padEnd(width(at))).join(" | ")} |`);
  return [head, head.replace(/[^|]/g, "-"), ...body].join("\n");
}

export function phaseTable(phases: readonly Phase[]): string {
  const head = ["Phase", "s", "Failed", "Rare p50, p95 (ms)", "Busy p50, p99 (ms)", "Disk, swap (MB/min)", "Killed"];
  const rows = phases.map(({ name, seconds, busy, rare, diskMbPerMinute, swapMbPerMinute, casualties, error }) => [
    error === undefined ? name : `${name} (FAILED)`,
    figure(seconds),
    `${failuresOf([...busy, ...rare]).length} of ${busy.length + rare.length}`,
    `${figure(percentile(rare, 0.5))}, ${figure(percentile(rare, 0.95))}`,
    `${figure(percentile(busy, 0.5))}, ${figure(percentile(busy, 0.99))}`,
    `${figure(diskMbPerMinute)}, ${figure(swapMbPerMinute)}`,
    String(casualties.length),
  ]);
  return [table([head, ...rows]), ...phases.flatMap(notesOf)].join("\n");
}

function notesOf({ name, busy, rare, casualties, error }: Phase): string[] {
  const byCause = Map.groupBy(failuresOf([...busy, ...rare]), ({ app, failure }) => `${app}: ${failure}`);
  const failures = [...byCause].map(([cause, visits]) => `${visits.length} failed at ${cause}`);
  return [...(error === undefined ? [] : [error]), ...failures, ...casualties].map((note) => `${name}: ${note}`);
}

type Aim = readonly [name: string, aim: string, figure: string, isMet?: boolean];

/** An aim whose phase failed or did not run is not met. */
export function aimsOf({ apps, phases, baseline, restart, compose }: Results): Aim[] {
  const passed = (name: string) => phases.find((phase) => phase.name === name && phase.error === undefined);
  const [rest, leak] = [passed("rest"), passed("leak")];
  const isComplete = leak !== undefined && phases.every(({ error }) => error === undefined);
  const visits = phases.flatMap(({ victim, busy, rare }) => [...busy, ...rare].filter(({ app }) => app !== victim));
  const failed = failuresOf(visits).length;
  const killed = phases.flatMap(({ casualties }) => casualties).length;
  const aloneMs = baseline?.error === undefined ? percentile(baseline?.busy ?? [], 0.99) : Number.NaN;
  const latencies = (when: string, traffic: readonly Traffic[]): Aim[] => {
    const [rare, busy] = [traffic.flatMap(({ rare }) => rare), traffic.flatMap(({ busy }) => busy)];
    const [rareMs, busyMs] = [percentile(rare, 0.95), percentile(busy, 0.99)];
    const busyFigure = `${figure(busyMs, " ms")} against ${figure(aloneMs, " ms")}`;
    return [
      [`Rare visitor's p95, ${when}`, "under 500 ms", figure(rareMs, " ms"), rareMs < 500],
      [`Busy app's p99, ${when}`, "twice its own alone", busyFigure, busyMs <= 2 * aloneMs],
    ];
  };
  const diskMb = rest?.diskMbPerMinute ?? Number.NaN;
  const restartSeconds = restart?.missing.length === 0 ? restart.seconds : Number.NaN;
  const restartFailures = `${failuresOf(restart?.visits ?? []).length} polls failed`;
  const held = compose && `${compose.held === compose.tried ? "at least " : ""}${compose.held}, against ${apps}`;
  return [
    ["Failed requests outside the leaking app", "none", `${failed} of ${visits.length}`, isComplete && failed === 0],
    ...latencies("at rest", rest ? [rest] : []),
    ...latencies("until the restart", phases),
    ["Written to the disk at rest", "under 10 MB/min", figure(diskMb, " MB/min"), diskMb < 10],
    ["The kernel ends the leak after", "it ends", figure(leak?.seconds, " s"), leak !== undefined],
    ["Others killed or restarted", "none", String(killed), isComplete && killed === 0],
    [
      "All apps serve after the restart",
      "300 s",
      `${figure(restartSeconds, " s")}; ${restartFailures}`,
      restartSeconds <= 300,
    ],
    ["Apps that Compose holds without swap", "", held ?? "-"],
  ];
}

export function aimTable(results: Results): string {
  const verdict = (isMet: boolean | undefined) => (isMet === undefined ? "" : isMet ? "yes" : "NO");
  const rows = aimsOf(results).map(([name, aim, value, isMet]) => [name, aim, value, verdict(isMet)]);
  return table([["Measurement", "Aim", "Figure", "Met"], ...rows]);
}
