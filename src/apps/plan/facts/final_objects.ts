import { formatEntries, localPortsAnnotation, localPortsOf } from "../../../wherry_api/networking/local_ports.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { targetKey } from "../../model/objects/workloads.ts";
import type { Comparison } from "./comparison.ts";
import { manualAnnotationsOf } from "./restricted_routes.ts";

/** The app's objects, with the annotations that they will have after the deploy. */
export function finalObjectsOf({ bundle, liveOf }: Pick<Comparison, "bundle" | "liveOf">): LiveObject[] {
  // A port that a new route closes is still open in its Service's manifest.
  const closers = bundle.manifests.flatMap(({ portClosers = [] }) => portClosers);
  return bundle.manifests.map((manifest) => {
    const one = closers.find((closer) => targetKey(closer) === targetKey(manifest)) ?? manifest;
    const live = liveOf(one)?.object;
    const annotations = {
      ...manualAnnotationsOf(live),
      [localPortsAnnotation]: formatEntries(localPortsOf(live)),
      ...one.object.metadata?.annotations,
      ...one.addedAnnotations,
    };
    return { ...one, object: { ...one.object, metadata: { ...one.object.metadata, annotations } } };
  });
}
