/** Tells what a release of a Compose project has changed, by service instead of by object and field. */
import type { Release } from "./release.ts";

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

/** Returns texts such as "web: image, variables" and "domains". */
export function summarizeChanges(changes: Release["changes"]): string[] {
  // A deploy applies the services last, but they matter most.
  const texts = changes.toReversed().flatMap(({ object, action, fields }) => {
    const [kind = "", name] = object.split("/");
    if (kind === "Ingress") return "domains";
    if (kind === "PersistentVolumeClaim") return `volume ${name}: ${actions[action] ?? "settings"}`;
    if (!isWorkload(kind)) return [];
    const title = kind === "CronJob" ? `schedule ${name}` : name;
    return `${title}: ${actions[action] ?? (subjectsOf(fields).join(", ") || "replaced")}`;
  });
  return texts.length === 0 && changes.length > 0 ? ["settings"] : [...new Set(texts)];
}

function variablesIn(fields: readonly string[]): string[] {
  // Every reference names a new Secret if one variable is added or removed.
  const changed = fields.filter((field) => !field.endsWith(".secretKeyRef.name"));
  return changed.flatMap((field) => /\.env\[(.+?)\]/.exec(field)?.[1] ?? []);
}

function partsOf({ object, action, fields }: Release["changes"][number]): string[] {
  const [kind = "", name] = object.split("/");
  const suffix = actions[action] === undefined ? "" : ` (${actions[action]})`;
  if (kind === "Ingress") return ["domains"];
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

export function descriptionOf(release: Release, isProject: boolean): string {
  const {
    restores: restoredRelease,
    source,
    isAutomatic = source !== undefined,
    commit,
    changes,
    isFailedBuild,
  } = release;
  if (isFailedBuild) return commit === undefined ? "build failed" : `build failed: ${commit.subject}`;
  if (restoredRelease !== undefined) return `${isAutomatic ? "automatic rollback" : "rollback"} to ${restoredRelease}`;
  const texts = isProject ? summarizeChanges(changes) : changes.map(({ object }) => object);
  const summary = [...texts.slice(0, 3), ...(texts.length > 3 ? ["..."] : [])].join(isProject ? "; " : ", ");
  return [commit?.subject, summary].filter(Boolean).join("; ") || "no changes";
}
