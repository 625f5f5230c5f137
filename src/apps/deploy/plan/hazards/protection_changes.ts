/** Finds the changes of protection that need no confirmation, but that a coding agent's tools leave to a person. */
import { type AnyObject, anyObject } from "../../../../client/rest/object.ts";
import { backupsOf, claimLosses, workloadLosses } from "../../../../cluster/inventory/backup_settings.ts";
import { canonicalJson } from "../../../../lib/json/fields.ts";
import { fieldOf } from "../../../../lib/record.ts";
import { type Note, noteOf } from "../../../../wherry_api/deploy/note.ts";
import { lastApplied } from "../../patch/last_applied.ts";
import { accessRestrictionTypes, routesOf } from "../../record/exposure.ts";
import { findByKindAndName, isKind, isTopLevelWorkload } from "../../record/workloads.ts";
import type { Comparison } from "../comparison.ts";
import type { ClusterSnapshot, LiveObject, Plan } from "../plan.ts";

/** What an Ingress admits, as comparable text. Empty for a restriction that it does not have. */
function restrictionsOf({ object, namespace }: LiveObject, objects: readonly LiveObject[]) {
  const annotations = Object.entries(object.metadata?.annotations ?? {});
  const ranges = annotations.filter(([key, value]) => accessRestrictionTypes({ [key]: value }).includes("allow-list"));
  const users = annotations.flatMap(([key, name]) => {
    const secret = key.endsWith("/auth-secret") && findByKindAndName(objects, "Secret", namespace, name);
    if (!secret) return [];
    const encoded = Object.entries(fieldOf(secret.object, "stringData") ?? {}).map(([file, text]) => [
      file,
      Buffer.from(String(text)).toString("base64"),
    ]);
    return canonicalJson({ ...(fieldOf(secret.object, "data") ?? {}), ...Object.fromEntries(encoded) });
  });
  return { password: users.join(), "allow-list": ranges.map(([, value]) => value).join() };
}

/** A restriction that would be lost altogether is a hazard instead. */
export function restoredRestrictionNotes({ observed, bundle, manifestsToApply }: Comparison): Note[] {
  if (bundle.copyOf !== "release") return [];
  const ingressesIn = (objects: readonly LiveObject[]) => objects.filter((one) => isKind(one, "Ingress"));
  return (["password", "allow-list"] as const).flatMap((type) => {
    const routes = ingressesIn(manifestsToApply).flatMap((next) => {
      const earlier = restrictionsOf(next, [...manifestsToApply, ...observed.objects])[type];
      return ingressesIn(observed.objects)
        .filter((live) => earlier !== "" && !["", earlier].includes(restrictionsOf(live, observed.objects)[type]))
        .flatMap((live) => routesOf(live.object).filter((route) => routesOf(next.object).includes(route)));
    });
    const names = [...new Set(routes)].map((route) => route.replace(/\/$/, "")).join(", ");
    return names === ""
      ? []
      : noteOf`RestrictionRestored: this rollback replaces the present ${type} of ${names} with the earlier one`;
  });
}

/** Applies the limit of the role `deploy`, which the server does not apply to an admin. */
function backupChanges(observed: ClusterSnapshot, plan: Plan): string[] {
  // An apply keeps what was set by hand, so only what was applied before can change.
  const applied = (live: AnyObject) => anyObject(lastApplied(live) ?? live);
  const read = (object: AnyObject | undefined) => backupsOf(object, (claim) => claim);
  const others = observed.objects.filter(isTopLevelWorkload).flatMap(({ object }) => read(applied(object)) ?? []);
  return plan.steps.flatMap((step) => {
    if (step.type !== "apply") return [];
    const { kind, namespace, name, object } = step.manifest;
    const live = findByKindAndName(observed.objects, kind.kind, namespace, name)?.object;
    if (kind.kind === "PersistentVolumeClaim")
      return live ? claimLosses(object, { ...applied(live), spec: live.spec }) : [];
    const next = read(object);
    if (next === undefined) return [];
    const surroundings = { others, past: [], isService: kind.group === "apps", predecessors: live ? [] : others };
    return workloadLosses(next, live && read(applied(live)), surroundings);
  });
}

export const protectionChanges = (observed: ClusterSnapshot, plan: Plan): string[] => [
  ...plan.notes.flatMap(({ code, text }) => (code === "RestrictionRestored" ? text : [])),
  ...backupChanges(observed, plan).map((change) => `this would ${change}`),
];
