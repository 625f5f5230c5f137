import type { NoteTag } from "../../../wherry_api/deploy/note.ts";
import type { PostgresImage } from "../../../wherry_api/deploy/postgres_image.ts";
import type { TlsMode } from "../../../wherry_api/networking/tls_annotation.ts";
import type { Project } from "../project/project.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import type { RoutePort } from "./deployed_route.ts";

/** A Kubernetes object that was generated from a Compose file. */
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
  /** The path relative to the directory that was passed to `LocalDirectories.read`. Empty if a single file was read. */
  readonly path: string;
  readonly mode: number;
  readonly bytes: Uint8Array;
}

export interface MountSource {
  readonly kind: "file" | "directory";
  /** "tooLarge" if the files do not fit in a ConfigMap or Secret. */
  readonly files: readonly LocalFile[] | "tooLarge";
  /** Set if this host's path must not be mounted: the files are a copy, or stay at their path on a server. */
  readonly keptAs?: "copy" | { readonly node: string; readonly path: string } | undefined;
}

/** A bind mount with an absolute source outside the project, which may mean a path of a server. */
export interface OutsideMount {
  /** The server to which the service's placement ties it. */
  readonly node: string | undefined;
}

/** Reads files on the host where the command runs. */
export interface LocalDirectories {
  /** Reads a file, or all files in a directory. Returns undefined if the path does not exist. */
  read(path: string, outside?: OutsideMount): Promise<MountSource | undefined>;
  /** This host's node name, or undefined if it is not a node. Called only if the project mounts local paths. */
  nodeName(): Promise<string | undefined>;
}

/** An image that the cluster has built. Its EXPOSE ports and VOLUME paths are undefined if they are not known. */
export interface ServiceImage {
  readonly image: string;
  readonly ports?: readonly { readonly port: number; readonly protocol: string }[] | undefined;
  readonly volumes?: readonly string[] | undefined;
  readonly postgres?: PostgresImage | undefined;
}

/** Built images, by the service's name in the Compose file. */
export type BuiltImages = Readonly<Record<string, ServiceImage>>;

/** A hostname that the user has given outside the Compose file, and the service that receives its requests. */
export interface Domain {
  readonly host: string;
  readonly service: string;
  readonly port: number | undefined;
  readonly tls: TlsMode | undefined;
}

/** What earlier deploys decided where the files leave a choice. The conversion keeps these decisions. */
export interface EarlierChoices {
  readonly routes: readonly RoutePort[];
  /** The sources of the bind mounts that became the app's data, such as "./data". */
  readonly dataSources: readonly string[];
  /** The bind mounts that are copied, as "SERVICE:SOURCE:PATH" with the service's object name. */
  readonly copiedMounts: readonly string[];
  /** The images that wrote the data of the databases of `--with`, by service. */
  readonly databaseImages?: Readonly<Record<string, string>> | undefined;
  /** The images of the services whose stored descriptions say that they are database servers, by service. */
  readonly serverImages?: Readonly<Record<string, string>> | undefined;
  /** What the image of the service postgres was built on. */
  readonly postgresDistribution?: string | undefined;
  /** The hosts with a certificate for which no redirect to HTTPS was decided. They keep serving HTTP. */
  readonly plainHttpHosts?: readonly string[];
  /** The routes, as "HOST/PATH", that only an Ingress from outside the project serves. */
  readonly otherRoutes?: readonly { readonly namespace: string; readonly ingress: string; readonly route: string }[];
  /** The routes that the project's own Ingresses have. */
  readonly ownRoutes?: readonly string[];
}

/** The state shared by all steps that convert a Compose project to Kubernetes objects. */
export interface ConversionContext {
  readonly project: Project;
  readonly directories: LocalDirectories;
  readonly specs: ReadonlyMap<string, ServiceSpec>;
  /** The images that the cluster has built, by service. A built image overrides the service's `image` setting. */
  readonly builtImages: ReadonlyMap<string, ServiceImage>;
  readonly domains: readonly Domain[];
  readonly earlier: EarlierChoices;
  readonly failsOver: boolean;
  /** See `ServiceInfo.labelError`. The keys are the services' object names. */
  readonly labelErrors: Map<string, string>;
  /** The text of the copied files that are not private. It is searched for ports, such as "app:9000". */
  readonly fileTexts: string[];
  /** The Kubernetes object name of each service. */
  readonly objectNames: ReadonlyMap<string, string>;
  /** The labels on every generated object, which identify the project. */
  readonly labels: Readonly<Record<string, string>>;
  /** Adds a supporting object, such as a Secret. It replaces an earlier object of the same kind and name. */
  readonly addObject: (object: ComposedObject) => void;
  /**
   * Maps the "KIND/NAME" of each generated PVC, Secret and ConfigMap to its name in the Compose file. Used to detect
   * name collisions.
   */
  readonly composeNamesByObject: Map<string, string>;
  /** Adds a note for the user about a difference from Docker Compose. */
  readonly note: NoteTag;
  /**
   * Reports an unsupported setting that cannot be ignored without losing data or weakening security. The project is
   * then not applied.
   */
  readonly reject: (text: string) => void;
}

/** A workload annotation with the service's dependencies, such as {"db":"service_healthy"}. */
export const dependsOnAnnotation = "compose.wherry.io/depends-on";
/** A pod annotation with a digest of the pod's files, so that the pod is re-created when they change. */
export const filesAnnotation = "compose.wherry.io/files";

/** The labels that select a service's pods. */
export function selectorOf(context: ConversionContext, service: string): Readonly<Record<string, string>> {
  return { ...context.labels, "app.kubernetes.io/name": context.objectNames.get(service) ?? service };
}

/**
 * If a command argument contains a credential, the container gets that argument through an environment variable that is
 * read from a Secret. The names of these variables have this prefix.
 */
export const secretArgumentPrefix = "WHERRY_SECRET_";
