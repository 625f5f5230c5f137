/** What a rehearsal deploys into its fork, and what keeps it from running. This module does no I/O. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { checkAnnotation } from "../../../kinds/networking/check_annotation.ts";
import { fieldOf } from "../../../lib/record.ts";
import { tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import type { Bundle } from "../../model/bundle.ts";
import { ingressRulesOf } from "../../model/objects/fields.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { backendNames, dependenciesOf } from "../../model/objects/usage.ts";
import { isKind, isTopLevelWorkload, targetKey } from "../../model/objects/workloads.ts";
import { writablePathsOf } from "../../plan/facts/app_data.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

/** Returns why a fork would say nothing about production, as a clause that follows "because". */
export function whyNotRehearsable({ record, objects }: ClusterSnapshot, bundle: Bundle): string | undefined {
  const outside = bundle.manifests.find((one) => isTopLevelWorkload(one) && one.namespace !== bundle.namespace);
  if (outside !== undefined)
    return `${outside.kind.kind} ${outside.name} is outside the namespace ${bundle.namespace}, and a fork has only one`;
  const mounted = bundle.services.flatMap(({ mounts }) => writablePathsOf(mounts));
  const pathsOf = (isDeployed: boolean) =>
    (record?.services ?? [])
      .filter(({ workload }) => objects.some((one) => isTopLevelWorkload(one) && one.name === workload) === isDeployed)
      .flatMap(({ mounts }) => writablePathsOf(mounts));
  const unsaved = pathsOf(false).find((path) => mounted.includes(path) && !pathsOf(true).includes(path));
  return unsaved && `its services are removed, so a backup would lack ${unsaved}. Deploy the previous version first`;
}

/** Returns the workloads that are not among `changed`, and do not depend on one that is, even indirectly. */
export function independentOf(changed: readonly string[], workloads: readonly Manifest[]): Manifest[] {
  const affected = new Set(changed);
  for (const name of affected)
    for (const one of workloads) if (Object.hasOwn(dependenciesOf(one.object), name)) affected.add(one.name);
  return workloads.filter(({ name }) => !affected.has(name));
}

/** Leaves out whatever is outside the app's namespace, because applying it would change production. */
export function bundleForFork(bundle: Bundle, namespace: string): Bundle {
  const manifests = bundle.manifests
    .filter((one) => one.namespace === bundle.namespace)
    .map((one) => ({ ...one, namespace, object: { ...one.object, metadata: { ...one.object.metadata, namespace } } }));
  return {
    ...bundle,
    namespace,
    manifests,
    owner: undefined,
    notes: [],
    fileNotes: undefined,
    copyOf: bundle.copyOf ?? "deploy",
  };
}

const nginx = "nginx.ingress.kubernetes.io";
/** The annotations that shape a check's request. */
const keptAnnotations = [
  checkAnnotation,
  ...["backend-protocol", "use-regex", "rewrite-target", "upstream-vhost"].map((name) => `${nginx}/${name}`),
];

export interface StandIn {
  readonly host: string;
  /** The domain in production. */
  readonly domain: string;
  readonly ingress: AnyObject;
}

/**
 * Returns an Ingress for each domain that the app will have, so that the fork's are checked as production's are. The
 * app gets the real name as its Host header, and no visitor is admitted.
 */
export function standInsFor({ record, objects }: ClusterSnapshot, bundle: Bundle, fork: string): StandIn[] {
  const services = bundle.manifests.flatMap((one) => (isKind(one, "Service") ? one.name : []));
  const replaced = bundle.manifests.map(targetKey);
  const addedByHand = objects.filter(
    (one) =>
      !replaced.includes(targetKey(one)) &&
      !record?.objects.some(({ kind, name }) => kind === "Ingress" && name === one.name),
  );
  const rules = [...bundle.manifests, ...addedByHand]
    .filter((one) => isKind(one, "Ingress") && one.namespace === bundle.namespace)
    .filter(({ object }) => backendNames(object).every((name) => services.includes(name)))
    .filter(({ object }) => object.metadata?.annotations?.[`${nginx}/permanent-redirect`] === undefined)
    .flatMap(({ object }) => ingressRulesOf(object).map((rule) => ({ object, rule })));
  return rules.map(({ object, rule }, index) => {
    const name = `wherry-rehearsal-${index}`;
    const given = object.metadata?.annotations ?? {};
    const host = `${index}.${fork}.invalid`;
    const domain = String(rule.host ?? host).replace("*", "www");
    const hasTls = given[tlsAnnotation] !== undefined || fieldOf(object, "spec", "tls") !== undefined;
    const annotations = {
      [`${nginx}/upstream-vhost`]: domain,
      ...Object.fromEntries(Object.entries(given).filter(([key]) => keptAnnotations.includes(key))),
      [`${nginx}/allowlist-source-range`]: "0.0.0.0/32",
      ...(hasTls && { [tlsAnnotation]: "internal" }),
    };
    const spec = { rules: [{ ...rule, host }] };
    const metadata = { name, namespace: fork, annotations };
    return { host, domain, ingress: { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata, spec } };
  });
}
