/**
 * The input and output types of the reader, which parses uploaded Compose files or manifests into objects. The result
 * must be JSON-serializable, because a server runs the reader in a child process.
 */

import type { AnyObject } from "../../client/rest/object.ts";
import type { Note } from "../../wherry_api/deploy/note.ts";
import type { ServiceBuild } from "../compose/pods/service_builds.ts";
import type { BuiltImages, Domain, EarlierChoices } from "../compose/service/context.ts";
import type { ServiceInfo } from "../compose/service/mounts.ts";
import { limits } from "./objects/input_limits.ts";
import type { AppDefinition } from "./settings/definition.ts";
import type { ConversionSettings, Detected } from "./settings/schema.ts";

export type InputType = "compose" | "manifests";

export interface TreeFile {
  readonly bytes: Uint8Array;
  readonly isExecutable?: boolean | undefined;
}

/** Regular files by relative path, such as "web/nginx.conf". */
export type FileTree = ReadonlyMap<string, TreeFile>;

/** A project that is built without a Dockerfile. Its paths are those of the tree, whose root is ".". */
export interface SourceCode {
  readonly directory: string;
  /** The file that shows its language, such as package.json. */
  readonly marker: string;
  /** True if the owner has named that file. */
  readonly isChosen: boolean;
}

export interface DeployInput
  extends Omit<ConversionSettings, "files">,
    Pick<AppDefinition, "environment" | "origin" | "keptImages"> {
  readonly files: FileTree;
  /** The other files of a project's source code, of which only the paths matter. */
  readonly unloadedPaths?: readonly string[] | undefined;
  /** Set if the caller knows what Git tracks, and has applied .gitignore: those of `files` that stay out of a build. */
  readonly ignoredPaths?: readonly string[] | undefined;
  /**
   * The files or directories to deploy (default: the root). In a directory, the reader looks for a Compose file first,
   * then for manifests at any depth, and finally for a Dockerfile or source code.
   */
  readonly paths?: readonly string[] | undefined;
  /** Reads only files of this type (default: Compose if there is a Compose file). */
  readonly type?: InputType | undefined;
  /**
   * Whether to deploy the Dockerfile as an app:
   * - true: always, even if there are other files.
   * - false: never.
   * - undefined: only if there is nothing else to deploy and `type` is not set. A project with the type "compose"
   *   therefore does not turn into a Dockerfile app when its Compose file is deleted.
   */
  readonly isDockerfileApp?: boolean | undefined;
  /**
   * The images that the caller has built from an earlier result's `builds`. A service whose image is not built yet gets
   * a placeholder image.
   */
  readonly images?: BuiltImages | undefined;
  /** If true, a service that has both `image` and `build` is built. Otherwise it runs its `image`. */
  readonly buildsNamedImages?: boolean | undefined;
  /** The project's services that already exist in the cluster. See `ReadResult.inactiveGuests`. */
  readonly running?: readonly string[] | undefined;
  readonly earlier?: EarlierChoices | undefined;
  /** Set for a preview, whose `host` takes the place of the app's main domain. */
  readonly previewOf?: { readonly domain?: string | undefined } | undefined;
  /** The project name, as set by `docker compose -p`. */
  readonly project?: string | undefined;
  /** The project's name if its files do not give one. */
  readonly defaultProject?: string | undefined;
  /** The namespace, as set by `-n`. An object that specifies another namespace is rejected. */
  readonly namespace?: string | undefined;
}

export interface ParsedObject {
  /** The file that the object comes from. */
  readonly source: string;
  readonly object: AnyObject;
  /** The line number in `source` of each field path, such as "spec.replicas". */
  readonly lines?: Readonly<Record<string, number>> | undefined;
}

/** A variable that a Compose file uses. */
export interface Variable {
  readonly name: string;
  /** The default value that the Compose file gives. */
  readonly fallback?: string | undefined;
  /** True if the file gives no default for the variable. */
  readonly isNeeded: boolean;
  readonly isInEnvFile: boolean;
  /** True if only `build` sections use the variable. */
  readonly isBuildOnly?: boolean | undefined;
  /** True if the variable can decide what is built, or which files are read. */
  readonly selectsFiles?: boolean | undefined;
  /**
   * The type of value to generate if the variable is unset. Only set for the "magic" variables of Coolify templates,
   * such as SERVICE_PASSWORD_DB.
   */
  readonly generate?: "secret" | "user" | "domain" | undefined;
  /** True for a template's further domain that the app works without. None is generated, but a stored one stays. */
  readonly isPrivate?: boolean | undefined;
  /** True for the domain variable that the app's main domain sets, in a file that is not from a template. */
  readonly isMainDomain?: boolean | undefined;
  /** True if the app has that main domain. None is generated then, but a stored one stays. */
  readonly isSetByHost?: boolean | undefined;
}

export interface ReadResult {
  /** Why the files cannot be deployed. If set, `objects` is empty. */
  readonly problem?: string | undefined;
  /** Set if the console words `problem` differently. */
  readonly consoleProblem?: string | undefined;
  readonly objects: readonly ParsedObject[];
  /** The Compose project's name, before it is normalized to a label value. */
  readonly project?: string | undefined;
  /** Undefined if no files could be selected. */
  readonly type?: InputType | undefined;
  /** True if the project was derived from a Dockerfile. Its `type` is "compose". */
  readonly isDockerfileApp?: boolean | undefined;
  /** Set if there is no Dockerfile, even if none could be generated. `app` is the project's name. */
  readonly code?: (SourceCode & { readonly app: string }) | undefined;
  readonly generated?: { readonly dockerfile: string; readonly detected: Detected } | undefined;
  /** See `Selection.ambiguity`. */
  readonly ambiguity?: string | undefined;
  /** The images to build. These build descriptions can contain secret values. Undefined for manifests. */
  readonly builds?: readonly ServiceBuild[] | undefined;
  /** The service that receives the requests for `DeployInput.host`. */
  readonly domain?: Domain | undefined;
  /** The Compose services. Undefined for manifests. */
  readonly services?: readonly ServiceInfo[] | undefined;
  /** The object names of all Compose services, including those in inactive profiles. Undefined for manifests. */
  readonly declared?: readonly string[] | undefined;
  /**
   * The guest services whose profile is inactive. A guest is a service that runs in another service's pod. A guest that
   * is already running must stay in that pod, but the reader cannot see the cluster. So if any of these services is
   * running, the caller must read again with `DeployInput.running` set.
   */
  readonly inactiveGuests?: readonly string[] | undefined;
  readonly notes: readonly Note[];
  readonly variables: readonly Variable[];
  /** The selected Compose files, manifests or Dockerfile. */
  readonly paths?: readonly string[] | undefined;
  /** With `keptImages`, the inputs of each service's build as text, by service. */
  readonly keptBuilds?: Readonly<Record<string, string>> | undefined;
  /** See `ConvertedApp`. */
  readonly unusedVariables?: readonly string[] | undefined;
  /** True if a service has `env_file: .env`, so that it receives every variable. */
  readonly readsDotEnv?: boolean | undefined;
  /** Paths that the project refers to and that are not in the tree. */
  readonly missingFiles: readonly string[];
  /** The files and directories that a Compose project reads or mounts, whether or not they exist. */
  readonly requestedPaths?: readonly string[] | undefined;
  /** The files of the tree that were not read. */
  readonly unusedFiles?: readonly string[] | undefined;
}

/** Parses the input files. Invalid input is reported in `problem`; the reader throws only on an internal failure. */
export interface Reader {
  (input: DeployInput): Promise<ReadResult>;
  /** Returns a reader for several reads of one user's files. It stays ready until `signal` is aborted. */
  reserve?(signal: AbortSignal): Reader;
}

export const failedRead = (problem: string, consoleProblem?: string): ReadResult => ({
  problem,
  ...(consoleProblem !== undefined && { consoleProblem }),
  objects: [],
  notes: [],
  variables: [],
  missingFiles: [],
});

/** Returns an error message if the tree is too large or has an invalid path. */
export function fileTreeProblem(files: FileTree): string | undefined {
  if (files.size > limits.files) return `there are ${files.size} files, and the limit is ${limits.files}`;
  let size = 0;
  for (const [path, { bytes }] of files) {
    if (path.split("/").some((part) => /^\.{0,2}$/.test(part)) || path.includes("\0"))
      return `${JSON.stringify(path)} is not a valid file name: use a relative path without "." or ".."`;
    size += bytes.length;
  }
  return size > limits.treeBytes ? `the files are larger than ${limits.treeBytes >> 20} MiB in total` : undefined;
}
