/** Finds the changes of protection that need no confirmation, but that a coding agent's tools leave to a person. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { backupsOf, claimLosses, workloadLosses } from "../../../cluster/inventory/backup_settings.ts";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { accessRestrictionTypes } from "../../../wherry_api/networking/access_restrictions.ts";
import { routesOf } from "../../model/objects/exposure.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isStopped, stepsThatStopped } from "../../model/objects/stopped.ts";
import { findByKindAndName, isKind, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { workloadKindOf } from "../../model/readiness/workloads.ts";
import { stopRecordOf } from "../../model/record/last_images.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { appliedReleases } from "../../model/releases/release.ts";
import type { Comparison } from "../facts/comparison.ts";
import { reopensLocalPort } from "../facts/external_exposure.ts";
import type { ClusterSnapshot, Plan } from "../facts/plan.ts";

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

const routesText = (routes: readonly string[]) =>
  [...new Set(routes)].map((route) => route.replace(/\/$/, "")).join(", ");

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
    const names = routesText(routes);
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

export const startOfStoppedText = (workloads: readonly { readonly name: string }[]): string =>
  `this would start what a user has stopped: ${[...new Set(workloads.map(({ name }) => name))].join(", ")}`;

/** Such a route would also get its earlier password and allow-list. */
function reopenedRoutes(live: readonly LiveObject[], applied: readonly LiveObject[]): string[] {
  const served = live.flatMap(({ object }) => routesOf(object));
  const routes = applied.flatMap(({ object }) => routesOf(object)).filter((route) => !served.includes(route));
  return routes.length === 0 ? [] : [`this would serve ${routesText(routes)} again`];
}

/** Finds what the plan would run again after a user has stopped or removed it. */
async function revivals(
  api: RestClient,
  { record, objects }: ClusterSnapshot,
  plan: Plan,
  isRollback: boolean,
): Promise<string[]> {
  const applied = plan.steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));
  // A deploy's files say what the agent wants, but a rollback undoes whatever the owner has chosen since.
  const isScaledDown = (live: AnyObject) => fieldOf(live, "spec", "replicas") === 0 && !stepsThatStopped(live).length;
  const stopped = applied.filter(({ kind, namespace, name, object }) => {
    const live = findByKindAndName(objects, kind.kind, namespace, name)?.object;
    return live && (stopRecordOf(live) !== undefined || (isRollback && isScaledDown(live))) && !isStopped(object);
  });
  if (stopped.length > 0) return [startOfStoppedText(stopped)];
  if (record === undefined) return [];
  if (record.objects.some(workloadKindOf)) return isRollback ? reopenedRoutes(objects, applied) : [];
  if (!applied.some(isTopLevelWorkload)) return [];
  // An app whose first build has failed has no workloads either.
  const hasRun = appliedReleases(await readReleases(api, record.id)).length > 0;
  return hasRun ? [`this would bring back the removed app ${record.id.name}`] : [];
}

const reopenedPorts = ({ objects }: ClusterSnapshot, { steps }: Plan): string[] =>
  steps.flatMap((step) => {
    if (step.type !== "apply") return [];
    const { namespace, name } = step.manifest;
    const live = findByKindAndName(objects, "Service", namespace, name)?.object;
    const service = name.replace(/-published$/, "");
    return reopensLocalPort(step.manifest, live) ? `this would open a private port of ${service} to every host` : [];
  });

export const protectionChanges = async (
  api: RestClient,
  observed: ClusterSnapshot,
  plan: Plan,
  isRollback: boolean,
): Promise<string[]> => [
  ...(await revivals(api, observed, plan, isRollback)),
  ...plan.notes.flatMap(({ code, text }) => (code === "RestrictionRestored" ? text : [])),
  ...reopenedPorts(observed, plan),
  ...backupChanges(observed, plan).map((change) => `this would ${change}`),
];
