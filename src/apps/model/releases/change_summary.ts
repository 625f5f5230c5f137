/** Tells what a release of a Compose project has changed, by service instead of by object and field. */
import type { Release } from "./release.ts";

const actions: Readonly<Record<string, string>> = { create: "added", delete: "removed" };

function subjectOf(field: string): string {
  if (/\.env\b/.test(field)) return "variables";
  if (/\.image$|exact-images/.test(field)) return "image";
  if (/\.(args|command)\b/.test(field)) return "command";
  return field === "spec.replicas" ? "replicas" : "settings";
}

/** Returns texts such as "web: image, variables" and "domains". */
export function summarizeChanges(changes: Release["changes"]): string[] {
  // A deploy applies the services last, but they matter most.
  const texts = changes.toReversed().flatMap(({ object, action, fields }) => {
    const [kind = "", name] = object.split("/");
    if (kind === "Ingress") return "domains";
    if (kind === "PersistentVolumeClaim") return `volume ${name}: ${actions[action] ?? "settings"}`;
    if (!/^(Deployment|DaemonSet|Job|CronJob)$/.test(kind)) return [];
    return `${name}: ${actions[action] ?? ([...new Set(fields.map(subjectOf))].join(", ") || "replaced")}`;
  });
  return texts.length === 0 && changes.length > 0 ? ["settings"] : [...new Set(texts)];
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
  if (commit !== undefined) return commit.subject;
  const texts = isProject ? summarizeChanges(changes) : changes.map(({ object }) => object);
  return [...texts.slice(0, 3), ...(texts.length > 3 ? ["..."] : [])].join(isProject ? "; " : ", ") || "no changes";
}
