/** Reads what an object's own settings keep in backups, and finds what a change alters. See ../access/DESIGN.md. */
import { createHash } from "node:crypto";
import type { PodTemplateSpec } from "../../kinds/core/pod/spec.ts";
import { fieldOf } from "../../lib/record.ts";
import type { WorkloadBackups } from "../../wherry_api/access/limits.ts";
import { podTemplateOf } from "../../wherry_api/access/reach.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { hasArchiveArgs, hasContinuousBackupMark } from "../../wherry_api/deploy/databases.ts";
import { isBelow, isWithin } from "../../wherry_api/storage/host_paths.ts";
import { backupAnnotation } from "../../wherry_api/storage/volume_backup.ts";
import { hostPathMounts, includeMountsAnnotation, isMountNamedIn, skipMountsAnnotation } from "./host_path_items.ts";
import { dumpAnnotation, excludeAnnotation, parseAnnotationList } from "./item.ts";
import { type Workload, workloadsOfTemplate } from "./workloads.ts";

/** They decide what a dump or a volume holds when it is saved. */
export const commandAnnotations = [
  dumpAnnotation,
  ...["pre-command", "post-command", "container"].map((name) => `wherry.io/backup-${name}`),
];

/** As an exclusion, it stands for the whole volume or path. No valid pattern is like it. */
const everything = "/";

export function workloadOf(object: unknown): Workload | undefined {
  // Safe cast: the template is that of a workload, whose schema has the type.
  const template = podTemplateOf(object) as PodTemplateSpec | undefined;
  return workloadsOfTemplate("", String(fieldOf(object, "metadata", "name")), template, false)[0];
}

/** Undefined unless the object is a pod or has a template for one. `claimUid` tells a claim from a later namesake. */
export function backupsOf(object: unknown, claimUid: (name: string) => string | undefined) {
  const workload = workloadOf(object);
  if (workload === undefined) return undefined;
  const { name, annotations, spec, composeService } = workload;
  const project = fieldOf(object, "metadata", "labels", composeProjectLabel);
  const hostPaths = hostPathMounts(workload);
  const containers = [...spec.containers, ...(spec.initContainers ?? [])];
  const writes = containers.flatMap(({ volumeMounts = [] }) => volumeMounts).filter(({ readOnly }) => !readOnly);
  const data = writes.flatMap(({ name, mountPath, subPath = "" }) => {
    const claim = spec.volumes?.find((one) => one.name === name)?.persistentVolumeClaim?.claimName;
    const id = claim === undefined ? hostPaths.find(({ names }) => names[0] === name)?.path : claimUid(claim);
    const mayHoldDatabase = writes.length === 1 || isWithin(mountPath, "/var/lib/postgresql");
    return id === undefined ? [] : { id, subPath, mayHoldDatabase };
  });
  const archives = ({ args = [] }: (typeof containers)[number]) =>
    hasArchiveArgs({ args }) &&
    !args.slice(args.indexOf("archive_mode=on") + 3).some((one) => /archive[_-]/i.test(one));
  const digestOf = (text: string) => createHash("sha256").update(text.trim()).digest("base64url").slice(0, 16);
  const kind = String(fieldOf(object, "kind"));
  return {
    kind,
    name,
    project: typeof project === "string" ? project : undefined,
    isContinuous:
      kind === "Deployment" && project !== undefined && hasContinuousBackupMark(object) && containers.some(archives),
    commands: Object.fromEntries(
      commandAnnotations.flatMap((key) => (annotations[key] ? [[key, digestOf(annotations[key])]] : [])),
    ),
    program: digestOf(JSON.stringify(spec.containers.map(({ command, args }) => [command, args]))),
    data,
    paths: hostPaths.map((mount) => {
      const isSkipped = isMountNamedIn(skipMountsAnnotation, mount) || /Socket|Device/.test(mount.type);
      const isRequested = isMountNamedIn(includeMountsAnnotation, mount);
      const isWritten = data.some(({ id }) => id === mount.path);
      const excludes = isSkipped ? [everything] : parseAnnotationList(annotations[excludeAnnotation]);
      // A read-only path of a service is saved only up to a size, unless it is requested.
      const saved = isRequested || (composeService && isWritten) ? "all" : composeService ? "small" : "none";
      return { path: mount.path, isWritten, saved, excludes } as const;
    }),
  } satisfies WorkloadBackups;
}

interface Surroundings {
  /** The namespace's workloads and pods. */
  readonly others: WorkloadBackups[];
  /** The workloads that were removed or have stopped using their data. */
  readonly past: WorkloadBackups[];
  readonly isService: boolean;
  /** The workloads of which this one may be a renamed version. */
  readonly predecessors?: WorkloadBackups[];
}

/**
 * Each text completes "you cannot ...". `own` is what the workload had, if it existed. Changes count in both
 * directions, because a user who could narrow an exclusion or add a command could not undo that.
 */
export function workloadLosses(
  next: WorkloadBackups,
  own: WorkloadBackups | undefined,
  { others, past, isService, predecessors = [] }: Surroundings,
): string[] {
  const uses = ({ data }: WorkloadBackups, { id, subPath }: WorkloadBackups["data"][number]) =>
    data.some((one) => one.id === id && one.subPath === subPath);
  // A database keeps its continuous backups under another name.
  const takesOver = (other: WorkloadBackups) =>
    other.data.some((one) => one.mayHoldDatabase && uses(next, one) && !(own && uses(own, one)));
  const wasContinuous =
    own?.isContinuous || (isService && [...others, ...past].some((one) => one.isContinuous && takesOver(one)));
  // A service that only shares the volume, such as a worker, runs another program.
  const renamed = predecessors.find(
    (one) =>
      one.program === next.program && Object.keys(one.commands).length > 0 && one.data.some((data) => uses(next, data)),
  );
  const earlier = renamed ?? own;
  const paths = next.paths.flatMap((use) => pathLosses(use, own, others, past));
  return [
    ...(wasContinuous && !next.isContinuous ? [continuousLoss(next.name)] : []),
    ...(earlier
      ? commandLosses(
          next,
          earlier,
          others.some(({ kind, name }) => kind === earlier.kind && name === earlier.name),
        )
      : []),
    ...paths,
  ];
}

/** Does not quote a command, because it may hold a password. */
function commandLosses(next: WorkloadBackups, { kind, name, commands }: WorkloadBackups, exists: boolean): string[] {
  const hint = exists ? ` (to see it, run: wherry get ${kind.toLowerCase()} ${name} -o yaml)` : "";
  return commandAnnotations
    .filter((key) => next.commands[key] !== commands[key])
    .map((key) => (commands[key] ? `change or remove ${key} of ${name}${hint}` : `add ${key} to ${next.name}`));
}

/** Any workload's exclusion applies to the path, so a new mount may repeat it, or leave it to the others. */
function pathLosses(
  { path, isWritten, saved, excludes }: WorkloadBackups["paths"][number],
  own: WorkloadBackups | undefined,
  others: WorkloadBackups[],
  past: WorkloadBackups[],
): string[] {
  const usesIn = (list: WorkloadBackups[]) => list.flatMap(({ paths }) => paths).filter((one) => one.path === path);
  const [before] = usesIn(own ? [own] : []);
  const present = [...(before ? [before] : []), ...usesIn(others)];
  const known = present.length > 0 ? present : usesIn(past);
  if (!known.some((one) => one.saved !== "none")) {
    // A skipped mount is also left out of a directory around it.
    const around = [...others, ...past].flatMap(({ paths }) => paths).filter((one) => isBelow(path, one.path));
    const isSaved = around.some((one) => one.saved !== "none" && !one.excludes.includes(everything));
    return isSaved && excludes.includes(everything) ? exclusionLosses(path, [], excludes) : [];
  }
  if (before === undefined) {
    const excluded = [...new Set(known.flatMap((one) => one.excludes))];
    return excluded.includes(everything) ? [] : exclusionLosses(path, excluded, [...excluded, ...excludes]);
  }
  const losses = exclusionLosses(path, before.excludes, excludes);
  if (losses.length > 0 || saved === before.saved || excludes.includes(everything) || isWritten > before.isWritten)
    return losses;
  return before.saved === "all"
    ? [`leave ${path} out of backups (they hold all of it if ${includeMountsAnnotation} names it)`]
    : [`change how much of ${path} is backed up`];
}

export const continuousLoss = (service: string): string => `turn off the continuous backups of ${service}`;

/** A claim that has no volume yet has no data. */
export function claimLosses(claim: unknown, old: unknown): string[] {
  const exclusionsOf = (object: unknown) => {
    const annotation = (key: string, absent: string) =>
      String(fieldOf(object, "metadata", "annotations", key) ?? absent);
    const patterns = parseAnnotationList(annotation(excludeAnnotation, ""));
    return annotation(backupAnnotation, "true") === "true" ? patterns : [everything];
  };
  const title = `the volume ${fieldOf(claim, "metadata", "name")}`;
  return fieldOf(old, "spec", "volumeName") ? exclusionLosses(title, exclusionsOf(old), exclusionsOf(claim)) : [];
}

function exclusionLosses(title: string, before: readonly string[], after: readonly string[]): string[] {
  const added = after.filter((pattern) => !before.includes(pattern));
  if (added.length === 0 && before.every((pattern) => after.includes(pattern))) return [];
  const present = before.includes(everything)
    ? ` (now ${title.startsWith("/") ? `${skipMountsAnnotation} names it` : `${backupAnnotation} is "false"`})`
    : ` (now ${excludeAnnotation} is ${before.length > 0 ? `"${before.join(",")}"` : "not set"})`;
  if (added.length === 0 || before.includes(everything)) return [`back up more of ${title}${present}`];
  return [`leave ${added.includes(everything) ? title : `${added.join(", ")} in ${title}`} out of backups${present}`];
}
