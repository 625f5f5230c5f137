/**
 * Detects a deploy that takes away what something else needs. There are three causes:
 * - The deploy removes a service that a remaining Ingress or Gateway route leads to.
 * - The deploy removes a required key from a Secret or ConfigMap.
 * - A Compose project refers to an external secret or config that does not exist.
 *
 * Deleting an entire Secret or ConfigMap needs no check here, because ../removal_steps.ts never deletes an object that
 * is in use.
 */

import { fieldOf, listAt } from "../../../lib/record.ts";
import { envOf, ingressRulesOf, podVolumesOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { backendNames, podTemplateOf, selects } from "../../model/objects/usage.ts";
import {
  containersOf,
  findByKindAndName,
  isKind,
  isTopLevelWorkload,
  targetKey,
} from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { decodedDataOf, keyReferenceOf } from "../../model/record/variables.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

/** Returns the Secrets and ConfigMaps that the workload's pods need in order to start, each with its required keys. */
function requiredConfigObjectsOf({ object }: LiveObject): { kind: string; name: string; keys: unknown[] }[] {
  const variables = containersOf(object)
    .flatMap(envOf)
    .flatMap((variable) => keyReferenceOf(variable) ?? [])
    .filter(({ isOptional }) => !isOptional)
    .map(({ kind, name, key }) => ({ kind, name, keys: [key] }));
  const files = podVolumesOf(podTemplateOf(object)?.spec).flatMap((volume) => {
    const secret = volume.secret;
    const source = secret ?? volume.configMap;
    if (!source || source.optional === true) return [];
    const keys = listAt(source, "items").map((item) => fieldOf(item, "key"));
    return [
      { kind: secret ? "Secret" : "ConfigMap", name: String(fieldOf(source, secret ? "secretName" : "name")), keys },
    ];
  });
  return [...variables, ...files];
}

/** Reports each removed workload that is the last one behind a route that the deploy does not change. */
export function routedServiceHazards(comparison: Comparison, deleted: readonly LiveObject[]): Hazard[] {
  const { observed, manifestsToApply } = comparison;
  const changedKeys = new Set([...manifestsToApply, ...deleted].map(targetKey));
  const untouched = observed.objects.filter((one) => !changedKeys.has(targetKey(one)));
  const workloadsBehind = (route: LiveObject, objects: readonly LiveObject[]) =>
    [...new Set(backendNames(route.object))].map((name) => {
      const service = findByKindAndName(objects, "Service", route.namespace, name);
      return objects.filter((one) => service && isTopLevelWorkload(one) && selects(service.object, one.object));
    });
  const broken = untouched.flatMap((route) => {
    const after = workloadsBehind(route, [...manifestsToApply, ...untouched]);
    return workloadsBehind(route, observed.objects)
      .flatMap((before, at) => (after[at]?.length ? [] : before.filter((one) => deleted.includes(one))))
      .map((workload) => ({ workload, route }));
  });
  return [...Map.groupBy(broken, ({ workload }) => workload.name)].map(([name, entries]) => {
    const routes = [...new Set(entries.map(({ route }) => route))];
    const hosts = routes.flatMap(({ object }) => [
      ...ingressRulesOf(object).flatMap((rule) => rule.host ?? []),
      ...listAt(object, "spec", "hostnames"),
    ]);
    const targets = routes.map(({ kind, name }) => `${kind.singular}/${name}`).join(" ");
    return hazard(
      "in-use",
      ["service", name],
      `${name} would be removed, so ${[...new Set(hosts)].join(", ") || targets} would stop working`,
      `Keep ${name}, or point the route at another service first: wherry edit ${targets} -n ${routes[0]?.namespace}`,
    );
  });
}

export function missingConfigHazards(comparison: Comparison, deleted: readonly LiveObject[]): Hazard[] {
  const { observed, manifestsToApply, bundle, liveOf } = comparison;
  const appliedOrDeletedObjectKeys = new Set([...manifestsToApply, ...deleted].map(targetKey));
  const objectsAfterDeploy = [
    ...manifestsToApply,
    ...observed.objects.filter((one) => !appliedOrDeletedObjectKeys.has(targetKey(one))),
  ];
  return objectsAfterDeploy.filter(isTopLevelWorkload).flatMap((workload) =>
    requiredConfigObjectsOf(workload).flatMap(({ kind, name, keys }) => {
      const manifest = findByKindAndName(manifestsToApply, kind, workload.namespace, name);
      const live = findByKindAndName(observed.objects, kind, workload.namespace, name);
      if (manifest !== undefined) {
        const lastAppliedValues = decodedDataOf({ ...(live && lastApplied(live.object)), kind });
        return keys
          .map(String)
          .filter((key) => lastAppliedValues.has(key) && !decodedDataOf(manifest.object).has(key))
          .map((key) =>
            hazard(
              "in-use",
              [kind.toLowerCase(), name, key],
              `the key ${key} would be removed from the ${kind} ${name}, and ${workload.name} needs it to start`,
              `Keep the key, or change ${workload.name} too`,
            ),
          );
      }
      const appliedManifest = manifestsToApply.find((one) => one === workload);
      const liveWorkload = appliedManifest && liveOf(appliedManifest);
      const mayExist =
        live ||
        findByKindAndName(bundle.manifests, kind, workload.namespace, name) ||
        observed.unreadable.some((one) => one.kind.kind === kind);
      if (bundle.project === undefined || mayExist || liveWorkload === undefined || isKind(liveWorkload, "Job"))
        return [];
      if (requiredConfigObjectsOf(liveWorkload).some((one) => one.kind === kind && one.name === name)) return [];
      const message = `the ${kind} ${name} does not exist, so ${workload.name} would stop and could not start again`;
      return [hazard("in-use", [kind.toLowerCase(), name], message, `Create the ${kind} first`)];
    }),
  );
}
