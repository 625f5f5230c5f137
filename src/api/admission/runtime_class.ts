import { checkObject } from "../../kinds/machinery/check.ts";
import { type RuntimeClass, runtimeClassKind } from "../../kinds/node/runtime_class.ts";
import { equalJson } from "../registry/object.ts";
import type { WatchedObjects } from "../registry/watch/watched_objects.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";
import { specOfNewPod } from "./new_pod.ts";

/** Copies the overhead and scheduling constraints from a new pod's RuntimeClass to the pod. */
export class RuntimeClassAdmission implements AdmissionPlugin {
  readonly name = "RuntimeClass";
  readonly #classes: WatchedObjects;

  constructor(classes: WatchedObjects) {
    this.#classes = classes;
  }

  mutate(request: AdmissionRequest): void | Promise<void> {
    const spec = specOfNewPod(request);
    if (spec === undefined || (!spec.runtimeClassName && spec.overhead === undefined)) return;
    const apply = () => {
      const runtimeClass = this.#classOf(request, spec.runtimeClassName);
      const overhead = runtimeClass?.overhead?.podFixed;
      if (spec.overhead !== undefined && overhead === undefined)
        throw admissionForbidden(
          request,
          "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead",
        );
      if (spec.overhead !== undefined && !equalJson(spec.overhead, overhead))
        throw admissionForbidden(request, "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead");
      if (overhead !== undefined) spec.overhead = { ...overhead };
      const { nodeSelector = {}, tolerations = [] } = runtimeClass?.scheduling ?? {};
      for (const [key, value] of Object.entries(nodeSelector)) {
        const podValue = spec.nodeSelector?.[key];
        if (podValue !== undefined && podValue !== value)
          throw admissionForbidden(
            request,
            `conflict: runtimeClass.scheduling.nodeSelector[${key}] = ${value}; pod.spec.nodeSelector[${key}] = ${podValue}`,
          );
        spec.nodeSelector = { ...spec.nodeSelector, [key]: value };
      }
      const missingTolerations = tolerations.filter(
        (classToleration) => !spec.tolerations?.some((podToleration) => equalJson(podToleration, classToleration)),
      );
      if (missingTolerations.length > 0)
        spec.tolerations = [...(spec.tolerations ?? []), ...structuredClone(missingTolerations)];
    };
    const loading = this.#classes.ensureLoaded();
    return loading ? loading.then(apply) : apply();
  }

  #classOf(request: AdmissionRequest, name: string | undefined): RuntimeClass | undefined {
    if (!name) return undefined;
    const storedClass = this.#classes.byName().get(name);
    if (storedClass === undefined)
      throw admissionForbidden(request, `pod rejected: RuntimeClass ${JSON.stringify(name)} not found`);
    return checkObject(runtimeClassKind, storedClass).object;
  }
}
