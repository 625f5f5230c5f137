/**
 * The list of a deployment's releases. Each deploy or rollback adds one release. The list contains no secret values.
 * This module does no I/O.
 */

import * as z from "zod/mini";
import { type AppRef, appCommand } from "../../../health/diagnosis/command_text.ts";
import { ExactImage, exactNameOf } from "../../../wherry_api/deploy/exact_images.ts";
import { legacyTextForOwner } from "../../../wherry_api/deploy/legacy_text.ts";
import { VisitorRecord } from "./visitors.ts";

const boundedString = (maxLength: number) => z.string().check(z.maxLength(maxLength));

export const ReleaseImage = z.object({
  /** Such as "Deployment/web". */
  workload: boundedString(300),
  container: boundedString(100),
  /** The reference in the workload's spec. */
  image: boundedString(600),
  /** Docker's ID, or REPOSITORY@DIGEST. Undefined until a container has started. */
  id: z.optional(boundedString(400).check(z.regex(/^([\w.:/-]+@)?sha256:[0-9a-f]{64}$/))),
  /** What the reference stood for in this release. Only Compose services have it. */
  exact: z.optional(ExactImage),
  /** A node that has run the image. */
  node: z.optional(boundedString(253).check(z.regex(/^[a-z0-9][a-z0-9.-]*$/))),
});
export type ReleaseImage = z.infer<typeof ReleaseImage>;

export const maxTrialWorkloads = 100;
export const maxFailureLength = 300;

/** A workload in the release's namespace. */
const TrialWorkload = z.object({
  apiVersion: boundedString(100),
  kind: boundedString(100),
  name: boundedString(253).check(z.regex(/^[a-z0-9][a-z0-9.-]*$/)),
});

const TrialWorkloads = z.array(TrialWorkload).check(z.maxLength(maxTrialWorkloads));

/** How a domain responds, from worst to best. "error" is a 5xx, "success" a 2xx, and "other" any other status. */
export const answers = ["down", "error", "notHttp", "other", "success"] as const;

/** What is normal for an app. See ../readiness/baseline.ts. */
export const Baseline = z.object({
  /** By host and path. */
  domains: z.record(z.string(), z.enum(answers)),
  /** The best answer among the domains of each Service that answers. */
  services: z.optional(z.record(z.string(), z.enum(answers))),
  /** For a Service without a domain, how its pod answers the requests for the app's domains. By name, then as above. */
  backends: z.optional(z.record(z.string(), z.record(z.string(), z.enum(answers)))),
  /** True for an update that only follows tags. Nobody has asked for a login then. */
  forbidsLogin: z.optional(z.boolean()),
  /** Whether each declared port listens, by KIND/NAME:PORT. */
  ports: z.record(z.string(), z.boolean()),
  /** The ports that listen, declared or not, as KIND/NAME:PORT. */
  sockets: z.optional(z.array(z.string())),
});
export type Baseline = z.infer<typeof Baseline>;

/** What a trial needs to know about the time before its deploy. See ../../judge/trial/DESIGN.md. */
export const StoredTrial = z.object({
  /** By the server's clock, as RFC 3339. */
  startedAt: boundedString(40),
  /** The number of the release that a rollback restores. */
  fallback: z.optional(z.int()),
  /** Describes a change that may have migrated the data. If it is set, the trial cannot end in a rollback. */
  migration: z.optional(boundedString(1000)),
  /** The workloads that served on a port, as KIND/NAME. They are not one-shot steps, even if they exit with 0. */
  servers: z.optional(z.array(boundedString(400)).check(z.maxLength(maxTrialWorkloads))),
  /** The one-shot steps that only run again with the same inputs, as KIND/NAME. */
  reruns: z.optional(z.array(boundedString(400)).check(z.maxLength(maxTrialWorkloads))),
  /** The app before the first change. Read it with `baselineOfTrial`. */
  baseline: z.optional(Baseline),
  /** The hosts and ports that the gate does not compare. See ../../judge/gate/DESIGN.md. */
  outdated: z.optional(z.array(boundedString(253))),
  /** Whether each of the app's domains answered. Versions before 0.2.0 stored only this, and no `baseline`. */
  domains: z.optional(z.record(z.string(), z.boolean())),
});
export type StoredTrial = z.infer<typeof StoredTrial>;

/** The stored trial is not rewritten on reading, because the API returns it as it is. */
export function baselineOfTrial(trial: Pick<StoredTrial, "baseline" | "domains"> | undefined): Baseline {
  const entries = Object.entries(trial?.domains ?? {}).map(([key, had]) => [key, had ? "other" : "down"] as const);
  return trial?.baseline ?? { domains: Object.fromEntries(entries), ports: {} };
}

/** A release command that a deploy has started, and what that deploy was made from. The patterns keep flags out. */
export const StartedCommand = z.object({
  service: boundedString(253).check(z.regex(/^[a-z0-9][a-z0-9.-]*$/)),
  directory: z.catch(z.optional(boundedString(1000).check(z.regex(/^[^\p{Cc}-]\P{Cc}*$/u))), undefined),
  image: z.catch(z.optional(boundedString(600).check(z.regex(/^\w[\w.:/@-]*$/))), undefined),
});
export type StartedCommand = z.infer<typeof StartedCommand>;

export const Release = z.object({
  number: z.int().check(z.minimum(1), z.maximum(1e9)),
  /** When the deploy started, as RFC 3339. */
  at: boundedString(40),
  user: boundedString(300),
  /** The entry point: "cli", "console" or "git". */
  via: boundedString(20),
  /** The Git source that made the release. */
  source: z.optional(boundedString(63)),
  /** The commit of the Git source, or of the checkout that was deployed. */
  commit: z.optional(
    z.object({
      id: boundedString(64),
      subject: boundedString(300),
      author: boundedString(300),
      /** True if the checkout had files that differed from the commit. */
      hasUncommittedFiles: z.optional(z.boolean()),
    }),
  ),
  /** The number of the original release that this release restores. Set only for a rollback. */
  restores: z.optional(z.int()),
  /** True for a rollback that a failed trial has started. */
  isAutomatic: z.optional(z.boolean()),
  /** True for `wherry env`. If it fails, the next deploy does not repeat it. */
  isVariableChange: z.optional(z.boolean()),
  /** True for a rollback that has restored the data too. */
  withData: z.optional(z.boolean()),
  /** The backup that this release was rehearsed on. Retention keeps it while the release is listed. */
  backup: z.optional(boundedString(200)),
  /** The release that ran when `backup` was taken. */
  backupOf: z.optional(z.int()),
  /** Show it only through `withShownOutcome`, because the current release may not have served yet. */
  outcome: z.enum(["unfinished", "deployed", "failed"]),
  /** True from the deploy's last change until it stores its outcome, which an interrupted client never does. */
  isApplied: z.optional(z.boolean()),
  /** Stored before the release command starts, because the client may be gone when it ends. */
  startedCommand: z.optional(StartedCommand),
  /** True if an image build failed. Nothing was applied in that case. */
  isFailedBuild: z.optional(z.boolean()),
  /** True if the release's Secret holds settings for the next `wherry deploy`. See ../settings/pending.ts. */
  hasPendingSettings: z.optional(z.boolean()),
  /** The workloads, Services and routes that are still on trial. Only the current release has any. */
  onTrial: z.optional(TrialWorkloads),
  /** Kept until this release or a later one passes, because a rollback to this release resumes its trial. */
  trial: z.optional(StoredTrial),
  /** The app while this release served, and so the proof that it has. Drills, forks and rollbacks compare with it. */
  baseline: z.optional(Baseline),
  /** How the previous version failed its visitors while this one ran beside it. See ../../judge/trial/overlap.ts. */
  harmToOldVersion: z.optional(boundedString(maxFailureLength)),
  /** How its trial has judged the requests of visitors. */
  visitors: z.optional(VisitorRecord),
  /** When a lost node last held up the trial, as RFC 3339. The trial's time limits start again from then. */
  nodeLostAt: z.optional(boundedString(40)),
  /**
   * Why a workload in `onTrial` failed. Set only if the release was applied completely. The text never contains log
   * output.
   */
  failure: z.optional(boundedString(maxFailureLength)),
  /** As `failure`, for a release that was not applied completely. */
  applyFailure: z.optional(boundedString(maxFailureLength)),
  /** The FailureCode of a failed release. It is a string, because a later version of Wherry may know more codes. */
  failureCode: z.optional(boundedString(60)),
  /** Why a failed release was not rolled back, as a clause that follows "because". */
  notRolledBack: z.optional(boundedString(maxFailureLength)),
  /** The services that a failed deploy did not get to, and that therefore keep their previous version. */
  unreplaced: z.optional(z.array(boundedString(253)).check(z.maxLength(maxTrialWorkloads))),
  images: z.array(ReleaseImage),
  /** The Compose services, other than Jobs, that ran to completion (exit code 0) during this release. */
  completed: z.optional(z.array(boundedString(300))),
  /** The changed objects, with the names of their changed fields. */
  changes: z.array(
    z.object({ object: boundedString(300), action: boundedString(20), fields: z.array(boundedString(200)) }),
  ),
  /** The same for the console, such as "the memory limit of web". Absent before 0.7.0. */
  changedParts: z.optional(z.array(boundedString(300))),
  /** Whether the release's objects were saved in a Secret, which a rollback needs. */
  isSaved: z.optional(z.boolean()),
});
export type Release = z.infer<typeof Release>;

const maxReleases = 10;
/** The number of deployed versions that are always kept: the running one and the five before it. */
const maxRestorable = 6;
/** Failed builds have their own limit, so that they cannot push other releases out of the list. */
const maxFailedBuilds = 5;

/** Parses a stored list, newest first. Damaged entries are dropped. */
export function parseReleases(stored: unknown): Release[] {
  try {
    const entries = z.array(z.unknown()).parse(JSON.parse(String(stored)));
    const valid = entries
      .slice(0, 2 * (maxReleases + maxRestorable) + maxFailedBuilds)
      .flatMap((one) => Release.safeParse(one).data ?? []);
    return valid.toSorted((a, b) => b.number - a.number);
  } catch {
    return [];
  }
}

/** Returns the releases without the failed builds. The first entry is the current release. */
export const appliedReleases = (releases: readonly Release[]): Release[] =>
  releases.filter(({ isFailedBuild }) => !isFailedBuild);

/**
 * Whether the release's workloads are still being monitored, so that its outcome can still change. This includes a
 * release that was applied and then had a workload fail (`failure` is set), but not a release that could not be
 * applied.
 */
export const isOnTrial = (release: Release): boolean =>
  Boolean(release.onTrial?.length) && (isInPlace(release) || release.failure !== undefined);

/** Whether the release was applied completely, and has not failed. */
export const isInPlace = ({ outcome, isApplied }: Release): boolean =>
  outcome === "deployed" || (outcome === "unfinished" && isApplied === true);

export const hasYetToServe = (release: Release): boolean =>
  isInPlace(release) && isOnTrial(release) && release.baseline === undefined;

/** A release that is in place is "unfinished" until it has served, and then "deployed". */
export const withShownOutcome = (release: Release): Release =>
  isInPlace(release) ? { ...release, outcome: hasYetToServe(release) ? "unfinished" : "deployed" } : release;

/** Ends the trial of the current release, because a newer one takes its place. */
export const asReplaced = (release: Release): Release => ({
  ...withShownOutcome(release),
  ...(hasYetToServe(release) && { failure: "it was replaced before it had served", failureCode: "Replaced" }),
  onTrial: undefined,
  isApplied: undefined,
});

/** Changes the newest applied release. */
export function withCurrentRelease(releases: readonly Release[], change: (current: Release) => Release): Release[] {
  const [current] = appliedReleases(releases);
  return releases.map((one) => (one === current ? change(one) : one));
}

/**
 * Drops old releases. The newest successful versions are always kept, even after a long series of failures. A rollback
 * counts as the release that it restored, which stays for as long as a rollback names it.
 */
export function withoutOldReleases(releases: readonly Release[]): Release[] {
  const deployed = releases.filter(({ outcome }) => outcome === "deployed");
  const versions = [...Map.groupBy(deployed, ({ number, restores = number }) => restores).values()];
  const kept = [
    ...appliedReleases(releases).slice(0, maxReleases),
    ...versions.slice(0, maxRestorable).flatMap(([newest]) => newest ?? []),
    ...releases.filter(({ isFailedBuild }) => isFailedBuild).slice(0, maxFailedBuilds),
  ];
  return releases.filter((release) => kept.some((one) => one === release || one.restores === release.number));
}

/**
 * Returns the images of the current release and of the newest successful releases, which a rollback may need. Releases
 * with the same images count once, so that changes of variables do not push out the previous version of the code.
 */
export function neededImages(releases: readonly Release[]): ReleaseImage[] {
  const deployed = releases.filter(({ outcome }) => outcome === "deployed");
  const versions = Map.groupBy(deployed, ({ images }) =>
    images.map(({ image, id, exact }) => exact?.content ?? id ?? image).join(),
  );
  const kept = [...versions.values()].slice(0, maxRestorable).flat();
  return [...appliedReleases(releases).slice(0, 1), ...kept].flatMap((release) => release.images);
}

/** The images that must not be garbage-collected, by ID. An image whose ID is not known yet is listed by its name. */
export function keptImages(releases: readonly Release[]): string[] {
  return [
    ...new Set(
      neededImages(releases).flatMap(({ id, image, exact }) => [id ?? image, ...(exact ? [exactNameOf(exact)] : [])]),
    ),
  ];
}

/**
 * Returns the release that a rollback restores by default: the newest successful release before the running one. In
 * this comparison, a rollback counts as the release that it restored. For example, if release 4 is a rollback to
 * release 2, the next rollback restores release 1, not release 3.
 */
export function defaultRollbackTarget(releases: readonly Release[]): Release | undefined {
  const [newest, ...older] = appliedReleases(releases);
  const deployed = older.filter(({ outcome }) => outcome === "deployed");
  if (newest?.outcome !== "deployed") return deployed[0];
  const running = newest.restores ?? newest.number;
  return deployed.find(({ number, restores = number }) => restores < running);
}

/** A stored text of the release, such as its failure, for the owner of a Compose app. */
export const ownerTextOf = ({ failureCode }: Release, text: string): string =>
  failureCode === undefined ? legacyTextForOwner(text) : text;

export const rollbackCommand = (app: AppRef, ...args: readonly (string | number)[]): string =>
  appCommand("rollback", app, ...args);

export const savedLogsHint = (app: AppRef, number: number): string =>
  `For the logs of the failed release ${number}, run: ${appCommand("releases", app, number)}`;

/** Describes a release that restores another one. */
export const rollbackText = ({ restores, source, isAutomatic = source !== undefined }: Release): string =>
  `${isAutomatic ? "automatic " : ""}rollback to ${restores}`;

/** The newest release if it has failed, or the failed release that it has rolled back. */
export function recentFailure(releases: readonly Release[]): Release | undefined {
  const newest = appliedReleases(releases).find(({ restores, outcome }) => !restores || outcome === "failed");
  return newest?.outcome === "failed" ? newest : undefined;
}

/** The replaced release that stayed in place with a failed path, until that path answers or a rollback follows. */
export function releaseWithOpenPath(applied: readonly Release[]): Release | undefined {
  for (const [index, release] of applied.entries()) {
    if (release.visitors?.failedPath !== undefined) return index === 0 ? undefined : release;
    if (release.restores !== undefined || release.visitors?.hasRepairedPath) return undefined;
  }
  return undefined;
}
