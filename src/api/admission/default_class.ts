import { isRecord } from "../../lib/record.ts";
import type { StoredObject } from "../registry/object.ts";
import type { WatchedObjects } from "../registry/watch/watched_objects.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

/** Describes how a resource refers to its class, and how a class is marked as the default. */
export interface DefaultClassConfig {
  readonly pluginName: string;
  /**
   * The resource as "PLURAL.GROUP", such as "ingresses.networking.k8s.io". The core group's name is empty, so its
   * resources end with a dot.
   */
  readonly resource: string;
  /** The spec field that holds the class name. */
  readonly classNameField: string;
  /** Kubernetes' legacy annotation for the class name. */
  readonly legacyAnnotation: string;
  /** The annotations that mark a class as the default when set to "true". */
  readonly defaultAnnotations: readonly string[];
}

export const defaultStorageClassConfig: DefaultClassConfig = {
  pluginName: "DefaultStorageClass",
  resource: "persistentvolumeclaims.",
  classNameField: "storageClassName",
  legacyAnnotation: "volume.beta.kubernetes.io/storage-class",
  defaultAnnotations: [
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
  ],
};

export const defaultIngressClassConfig: DefaultClassConfig = {
  pluginName: "DefaultIngressClass",
  resource: "ingresses.networking.k8s.io",
  classNameField: "ingressClassName",
  legacyAnnotation: "kubernetes.io/ingress.class",
  defaultAnnotations: ["ingressclass.kubernetes.io/is-default-class"],
};

/**
 * Sets the default StorageClass on a new PVC, or the default IngressClass on a new Ingress, if the object specifies no
 * class. If several classes are marked as default, the newest is used.
 */
export class DefaultClass implements AdmissionPlugin {
  readonly name: string;
  readonly #config: DefaultClassConfig;
  readonly #classes: WatchedObjects;

  constructor(config: DefaultClassConfig, classes: WatchedObjects) {
    this.name = config.pluginName;
    this.#config = config;
    this.#classes = classes;
  }

  mutate({ kind, operation, subresource, object }: AdmissionRequest): void | Promise<void> {
    const { resource, classNameField, legacyAnnotation } = this.#config;
    if (operation !== "CREATE" || subresource !== undefined || `${kind.plural}.${kind.group}` !== resource) return;
    const spec = object?.spec;
    // Keep any class name that is already set. This includes "", which explicitly requests no class.
    if (
      !isRecord(spec) ||
      spec[classNameField] !== undefined ||
      object?.metadata.annotations?.[legacyAnnotation] !== undefined
    )
      return;
    const setDefaultClass = () => {
      const [defaultClass] = [...this.#classes.byName().values()]
        .filter((each) => this.#isDefault(each))
        .sort(newestFirst);
      if (defaultClass !== undefined) spec[classNameField] = defaultClass.metadata.name;
    };
    const loading = this.#classes.ensureLoaded();
    return loading ? loading.then(setDefaultClass) : setDefaultClass();
  }

  #isDefault({ metadata }: StoredObject): boolean {
    return this.#config.defaultAnnotations.some((annotation) => metadata.annotations?.[annotation] === "true");
  }
}

function newestFirst({ metadata: a }: StoredObject, { metadata: b }: StoredObject): number {
  if (a.creationTimestamp !== b.creationTimestamp) return a.creationTimestamp > b.creationTimestamp ? -1 : 1;
  return a.name < b.name ? -1 : 1;
}
