/** Gives each scheduled command the storage that the planner has chosen for its service. */
import { fieldOf } from "../../../lib/record.ts";
import type { Bundle } from "../../model/bundle.ts";
import { podTemplateOf, scheduledFor } from "../../model/objects/usage.ts";
import { containersOf, isKind, isServiceOf } from "../../model/objects/workloads.ts";

export function withStorageOfServices(bundle: Bundle): Bundle {
  const manifests = bundle.manifests.map((manifest) => {
    const name = isKind(manifest, "CronJob") ? scheduledFor(manifest.object) : undefined;
    const service = bundle.manifests.find((one) => one.name === name && isServiceOf(bundle.project, one));
    if (service === undefined) return manifest;
    const object = structuredClone(manifest.object);
    const copy = (from: unknown, to: object | undefined, key: string) =>
      fieldOf(from, key) === undefined
        ? Reflect.deleteProperty(to ?? {}, key)
        : Reflect.set(to ?? {}, key, fieldOf(from, key));
    for (const key of ["volumes", "nodeSelector"])
      copy(podTemplateOf(service.object)?.spec, podTemplateOf(object)?.spec, key);
    const container = containersOf(service.object).find((one) => one.name === name);
    copy(container, containersOf(object)[0], "volumeMounts");
    return { ...manifest, object };
  });
  return { ...bundle, manifests };
}
