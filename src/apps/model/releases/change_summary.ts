/** Tells what a release of a Compose project has changed, by service instead of by object and field. */
import { type Release, rollbackText } from "./release.ts";

const actions: Readonly<Record<string, string>> = { create: "added", delete: "removed" };

/** The first match names a field of a workload. */
const subjects: readonly (readonly [RegExp, string])[] = [
  [/\.env\b/, "variables"],
  [/\.image$|exact-images/, "image"],
  [/\.(args|command)\b/, "command"],
  [/^spec\.replicas$/, "replicas"],
  [/^spec\.(schedule|timeZone)$/, "schedule"],
  [/\.resources\.limits\.memory$/, "memory limit"],
  [/\.resources\.limits\.cpu$/, "CPU limit"],
  [/\.volumeMounts\[.*\]\.(mountPath|readOnly)$|\.volumes\[.*\]\.(persistentVolumeClaim|hostPath)\./, "volumes"],
  [/\.volumes\[.*\]\.(configMap|secret|projected)\./, "mounted files"],
];

const otherSubject = "settings";
const subjectOf = (field: string): string => subjects.find(([pattern]) => pattern.test(field))?.[1] ?? otherSubject;

/** Puts one field of each subject first, so that a shortened list still has every subject. */
export function withSubjectsFirst(fields: readonly string[]): string[] {
  const firsts = [...Map.groupBy(fields, subjectOf).values()].flatMap((same) => same.slice(0, 1));
  return [...new Set([...firsts, ...fields])];
}

/** Most changes also touch annotations, so "settings" appears only if there is nothing more exact to say. */
function subjectsOf(fields: readonly string[]): string[] {
  const all = [...new Set(fields.map(subjectOf))];
  return all.length > 1 ? all.filter((one) => one !== otherSubject) : all;
}

const isWorkload = (kind: string) => /^(Deployment|DaemonSet|StatefulSet|Job|CronJob)$/.test(kind);

function variablesIn(fields: readonly string[]): string[] {
  // Every reference names a new Secret if one variable is added or removed.
  const changed = fields.filter((field) => !field.endsWith(".secretKeyRef.name"));
  return changed.flatMap((field) => /\.env\[(.+?)\]/.exec(field)?.[1] ?? []);
}

export const passwordPart = "the password";
export const allowListPart = "the allow-list";

function ingressPartOf(field: string): string {
  if (/\/auth-(type|secret)\b/.test(field)) return passwordPart;
  return /list-source-range\b/.test(field) ? allowListPart : "domains";
}

function partsOf({ object, action, fields }: Release["changes"][number]): string[] {
  const [kind = "", name] = object.split("/");
  const suffix = actions[action] === undefined ? "" : ` (${actions[action]})`;
  if (kind === "Ingress") return fields.length === 0 ? ["domains"] : fields.map(ingressPartOf);
  if (kind === "Secret" && name?.endsWith("-users")) return [passwordPart];
  if (kind === "PersistentVolumeClaim") return [`the volume ${name}${suffix}`];
  if (!isWorkload(kind)) return [];
  // A scheduled command follows its service's image, variables and limits.
  const isOwnChange = suffix !== "" || subjectsOf(fields).some((one) => one === "schedule" || one === "command");
  if (kind === "CronJob") return isOwnChange ? [`the schedule ${name}${suffix}`] : [];
  if (suffix !== "") return [`the service ${name}${suffix}`];
  return subjectsOf(fields)
    .filter((subject) => subject !== "variables" || variablesIn(fields).length === 0)
    .map((subject) => `the ${subject === "replicas" ? "scale" : subject} of ${name}`);
}

/** Names what a release has changed, such as "LEVEL" and "the image of web". */
export function changedPartsOf(changes: Release["changes"]): string[] {
  const variables = changes.flatMap(({ fields }) => variablesIn(fields));
  const parts = [...new Set([...variables, ...changes.flatMap(partsOf)])];
  return parts.length === 0 && changes.length > 0 ? [otherSubject] : parts;
}

/** Prefers the stored parts, because a release's list of fields is shortened. None were stored before 0.7.0. */
export const partsOfRelease = ({ changedParts, changes }: Release): readonly string[] =>
  changedParts?.length ? changedParts : changedPartsOf(changes);

const maxDescribedParts = 4;

export function descriptionOf(release: Release, isProject: boolean): string {
  const { restores, commit, changes, isFailedBuild } = release;
  if (restores !== undefined) return rollbackText(release);
  const parts = isProject ? partsOfRelease(release) : changes.map(({ object }) => object);
  const list = parts.slice(0, maxDescribedParts).join(", ") + (parts.length > maxDescribedParts ? " and more" : "");
  const summary = [commit?.subject, list && `changed ${list}`].filter(Boolean).join("; ");
  if (isFailedBuild) return summary === "" ? "build failed" : `build failed: ${summary}`;
  return summary || "no changes";
}

/** Returns the settings that `failed` has changed, if it runs the same commit as `restored`, and otherwise nothing. */
export function changedSettingsOf(failed: Release | undefined, restored: Release | undefined): string[] {
  if (failed?.commit === undefined || failed.commit.id !== restored?.commit?.id) return [];
  // A rebuild changes an image without any setting.
  return partsOfRelease(failed).filter((part) => !part.startsWith("the image of "));
}
