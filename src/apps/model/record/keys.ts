/**
 * The label and data keys of the ConfigMap that stores a deployment record. The record lists the objects that were
 * deployed from one Compose project or set of manifests. This file imports nothing, so that the web console can load
 * it.
 */

/** The label on a record's ConfigMap. Its value is the deployment's type: "compose" or "manifests". */
export const recordLabel = "wherry.io/deployment-record";
/** `label` is the value of the project's label. */
export const projectRecordName = (label: string) => `wherry-project.${label}`;
export const recordKey = "record.json";
/** The data key for the deployment's list of releases, which is its deploy history (see releases/release.ts). */
export const releasesKey = "releases.json";
/** The data key for what neither a deploy nor a rollback replaces (see marks.ts). */
export const marksKey = "marks.json";
/** The data key for the paths of `wherry files --dismiss`. */
export const dismissedKey = "dismissed-paths.json";
/** The last log lines of the automatic update that failed last, with secrets masked. */
export const updateLogKey = "update.log";
