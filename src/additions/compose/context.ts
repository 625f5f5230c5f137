import { composeProjectLabel } from "../wherry_api/storage/image_volumes.ts";
import type { Project } from "./project.ts";
import type { ServiceSpec } from "./service_spec.ts";

/** An object that is to be applied. */
export interface ComposedObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly labels: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly [field: string]: unknown;
}

export interface LocalFile {
  /** Relative to the requested directory. Empty if the requested path is a file. */
  readonly path: string;
  readonly mode: number;
  readonly bytes: Uint8Array;
}

/** Reads files on the host where the command runs. */
export interface LocalDirectories {
  /** Returns undefined if the path does not exist. `files` is "large" if they do not fit in a ConfigMap or Secret. */
  read(
    path: string,
  ): Promise<{ readonly kind: "file" | "directory"; readonly files: readonly LocalFile[] | "large" } | undefined>;
  /** This host's node name, or undefined if it is not a node. Called only if the project mounts local paths. */
  node(): Promise<string | undefined>;
}

/** State shared by the parts of the conversion. */
export interface Context {
  readonly project: Project;
  readonly directories: LocalDirectories;
  readonly specs: ReadonlyMap<string, ServiceSpec>;
  readonly names: ReadonlyMap<string, string>;
  /** The labels on every generated object, which identify the project. */
  readonly labels: Readonly<Record<string, string>>;
  /** Adds a supporting object, such as a Secret. It replaces an earlier object of the same kind and name. */
  readonly add: (object: ComposedObject) => void;
  /** The Compose name that each claim, Secret and ConfigMap was named after, by "KIND/NAME". It detects collisions. */
  readonly origins: Map<string, string>;
  readonly note: (text: string) => void;
  /** Adds a note about a difference from Compose that nearly every project has. */
  readonly generalNote: (text: string) => void;
  /** Reports a difference that would lose data or remove a protection, so the project must not be applied. */
  readonly reject: (text: string) => void;
}

export const projectLabel = composeProjectLabel;
/** A workload annotation with the service's dependencies, such as {"db":"service_healthy"}. */
export const dependsOnAnnotation = "compose.wherry.io/depends-on";
/** A pod annotation with a digest of the pod's files, so that the pod is re-created when they change. */
export const filesAnnotation = "compose.wherry.io/files";
export { environmentLabel } from "../wherry_api/deploy/compose_label.ts";

/** The labels that select a service's pods. */
export function selectorOf(context: Context, service: string): Readonly<Record<string, string>> {
  return { ...context.labels, "app.kubernetes.io/name": context.names.get(service) ?? service };
}

/** An argument that contains a credential is kept in a variable with this prefix. */
export const hiddenArgumentPrefix = "WHERRY_SECRET_";
export const isHiddenArgument = (variable: string): boolean => variable.startsWith(hiddenArgumentPrefix);
