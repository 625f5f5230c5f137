/** Keeps the ports of an app from a version before 0.3.0 closed to IPv6, also if a deploy re-creates their Service. */
import { ipv6Annotation, isPublishedService } from "../../kinds/core/service/annotations.ts";
import type { Bundle } from "../model/bundle.ts";
import { findByKindAndName } from "../model/objects/workloads.ts";
import type { ClusterSnapshot } from "./facts/plan.ts";

/** Whether the API's default applies to the app's Services. It does for a new app, and the record keeps that. */
export function allowsIpv6ByDefault({ record }: ClusterSnapshot): boolean {
  const isNew =
    record === undefined || record.objects.length + record.services.length + (record.data?.length ?? 0) === 0;
  return record?.allowsIpv6 ?? isNew;
}

export function withoutIpv6Default(observed: ClusterSnapshot, bundle: Bundle): Bundle {
  if (allowsIpv6ByDefault(observed)) return bundle;
  const manifests = bundle.manifests.map((manifest) => {
    const { object, namespace, name } = manifest;
    if (object.kind !== "Service" || !isPublishedService(object)) return manifest;
    const live = findByKindAndName(observed.objects, "Service", namespace, name)?.object;
    const hasChoice = [object, live].some((one) => one?.metadata?.annotations?.[ipv6Annotation] !== undefined);
    if (hasChoice || isPublishedService(live)) return manifest;
    return { ...manifest, addedAnnotations: { ...manifest.addedAnnotations, [ipv6Annotation]: "false" } };
  });
  return { ...bundle, manifests };
}
