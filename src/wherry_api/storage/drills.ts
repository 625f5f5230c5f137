/** The results of restore drills (`data/forks/drills/DESIGN.md`), as an annotation of the app's Namespace. */
import * as z from "zod/mini";

export const drillsAnnotation = "wherry.io/drills";

export const Drill = z.object({
  /** A restored copy inherits the annotation, so each result names its namespace. */
  namespace: z.string(),
  /** Absent if the whole namespace was drilled. */
  app: z.optional(z.string()),
  /** When the drill ended, in RFC 3339. */
  at: z.string(),
  /** "not-proven": `reason` names what the backup lacks. Only versions before 0.4.0 record "needs-outside". */
  result: z.enum(["passed", "failed", "not-proven", "needs-outside", "skipped"]),
  /** Only in what 0.4.0 to 0.6.0 have stored, with the result "skipped". */
  isNotProven: z.optional(z.boolean()),
  backup: z.optional(z.string()),
  /** True if the cluster has no key for the backup's objects, so that only the data came from it. */
  usesLiveObjects: z.optional(z.boolean()),
  durationMs: z.number(),
  /** Why the drill did not pass. It quotes no logs, because these may contain secrets. */
  reason: z.optional(z.string()),
});
export type Drill = z.infer<typeof Drill>;

export const decodeDrill = ({ isNotProven, ...drill }: Drill): Drill =>
  isNotProven ? { ...drill, result: "not-proven" } : drill;

export interface DrilledNamespace {
  readonly metadata: { readonly name: string; readonly annotations?: Readonly<Record<string, string>> | undefined };
}

/** Returns the namespace's drills, newest first. An unreadable record counts as empty. */
export function drillsOf({ metadata }: DrilledNamespace): Drill[] {
  try {
    const drills = z.array(Drill).parse(JSON.parse(metadata.annotations?.[drillsAnnotation] ?? "[]"));
    return drills.filter(({ namespace }) => namespace === metadata.name).map(decodeDrill);
  } catch {
    return [];
  }
}

export const drillTitle = ({ namespace, app = namespace }: Pick<Drill, "namespace" | "app">): string =>
  app === namespace ? app : `${namespace}/${app}`;

export interface DrillSummary {
  readonly title: string;
  readonly last: Drill;
  /** The newest drill that passed or failed, so that only a pass clears a failure. */
  readonly lastRun: Drill | undefined;
  readonly lastPassed: Drill | undefined;
}

/** Returns one summary for each app. `drills` are newest first. */
export function summarizeDrills(drills: readonly Drill[]): DrillSummary[] {
  return [...Map.groupBy(drills, drillTitle)].flatMap(([title, all]) =>
    all.slice(0, 1).map((last) => ({
      title,
      last,
      lastRun: all.find(({ result }) => result === "passed" || result === "failed"),
      lastPassed: all.find(({ result }) => result === "passed"),
    })),
  );
}

export const drillResultTexts: Readonly<Record<Drill["result"], string>> = {
  passed: "passed",
  failed: "FAILED",
  "not-proven": "not proven",
  "needs-outside": "not proven",
  skipped: "skipped",
};

/** `POST` runs drills, and responds with a `DrillEvent` on each line. A disconnect ends them, unless `isDetached`. */
export const drillsPath = "/wherry/v1/drills";

export interface DrillRequest {
  /** An app or a namespace (default: every app, or every app in `namespace`). */
  readonly name?: string | undefined;
  readonly namespace?: string | undefined;
  /** How long an app may take to start, and how long its check command may run. */
  readonly timeoutMs?: number | undefined;
  /** What the fork may reach (default: what the schedule's drills may). */
  readonly allowEgress?: readonly string[] | undefined;
  readonly isDetached?: boolean | undefined;
}

export type DrillEvent =
  | { readonly type: "line"; readonly text: string }
  | { readonly type: "result"; readonly drill: Drill }
  | { readonly type: "end"; readonly error?: string; readonly failure?: string | undefined };

/** A pod annotation with a shell command or a JSON array. */
export const checkCommandAnnotation = "wherry.io/drill-command";

/** `POST` runs one pod's check command, and responds with `DrillEvent`s. The last has a `failure` unless it passed. */
export const dataCheckPath = "/wherry/v1/drills/check";

export interface DataCheckRequest {
  /** The namespace of a rehearsal. */
  readonly fork: string;
  readonly pod: string;
  readonly timeoutMs: number;
}
