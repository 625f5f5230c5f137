/** Whether each app would answer after the loss of any one server. The console loads this file, so it has no zod. */

/** GET returns a `SurvivalReport`. Its result may be 10 s old, unless the parameter `fresh` is true. */
export const survivalPath = "/wherry/v1/survival";

/** Something that is missing. */
export interface SurvivalGap {
  readonly part: "quorum" | "network" | "data" | "service" | "image" | "domain";
  readonly problem: string;
  readonly remedy: string;
  /** True if `remedy` is a sentence, and not a command. */
  readonly isAdvice?: boolean | undefined;
}

export const promiseTexts = {
  manual: "its data does not fail over by itself",
  lastSeconds: "a failover loses the last seconds of writes",
  inSync: "a failover loses no confirmed write",
  unprotected: "unprotected: it would not fail over now",
} as const;
export type FailoverPromise = keyof typeof promiseTexts;

export interface AppSurvival {
  readonly namespace: string;
  readonly name: string;
  /** False if the app or the cluster has a gap. */
  readonly survives: boolean;
  readonly gaps: readonly SurvivalGap[];
  /** What a failover would lose. Absent if the app has no volumes. */
  readonly promise?: FailoverPromise | undefined;
  /** What the cluster cannot check, as clauses that follow "if". */
  readonly conditions: readonly string[];
  /** How many of those are about a domain, if any. */
  readonly domainConditions?: number | undefined;
}

export interface SurvivalReport {
  /** The gaps that affect every app. */
  readonly gaps: readonly SurvivalGap[];
  /** The apps that run. Empty on a single server, where there is nothing to choose. */
  readonly apps: readonly AppSurvival[];
}

export const appTitle = ({ namespace, name }: Pick<AppSurvival, "namespace" | "name">): string =>
  namespace === name ? name : `${namespace}/${name}`;

/** Joins the first three, and counts the others. */
export function shortList(items: readonly string[]): string {
  const shown = items.length > 4 ? [...items.slice(0, 3), `${items.length - 3} more`] : items;
  return [shown.slice(0, -1).join(", "), ...shown.slice(-1)].filter(Boolean).join(" and ");
}

export const leadsToServer = "leads to a server that is up";

/** The verdict on `apps` in one sentence, without its full stop. */
export function survivalSummary(apps: readonly Omit<AppSurvival, "promise">[]): string {
  const survivors = apps.filter(({ survives }) => survives);
  const [only, second] = apps;
  if (survivors.length === 0)
    return `${only && !second ? appTitle(only) : `the ${apps.length} apps`} may not survive the loss of a server`;
  const count = `${survivors.length === apps.length ? "all" : `${survivors.length} of`} ${apps.length} apps`;
  const subject = only && !second ? appTitle(only) : count;
  const conditions = [...new Set(survivors.flatMap(({ conditions }) => conditions))];
  const verdict = `${subject} ${survivors.length === 1 ? "survives" : "survive"} the loss of any one server`;
  const areDomains =
    conditions.length > 1 && survivors.every((app) => (app.domainConditions ?? 0) === app.conditions.length);
  if (areDomains) return `${verdict}, if each domain ${leadsToServer}`;
  return conditions.length === 0 ? verdict : `${verdict}, if ${shortList(conditions)}`;
}
