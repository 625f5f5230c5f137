/** The reader's input and output types. The result is JSON, because a server reads files in a child process. */
import type { AnyObject } from "../../../client/rest/object.ts";
import type { ServiceInfo } from "../../compose/mounts.ts";

export type InputType = "compose" | "manifests";

export interface TreeFile {
  readonly bytes: Uint8Array;
  readonly isExecutable?: boolean | undefined;
}

/** Regular files by relative path, such as "web/nginx.conf". */
export type FileTree = ReadonlyMap<string, TreeFile>;

export interface DeployInput {
  readonly files: FileTree;
  /** Files or directories (default: the root). A directory means its Compose file, or else all manifests below it. */
  readonly paths?: readonly string[] | undefined;
  /** Reads only files of this type (default: Compose if there is a Compose file). */
  readonly type?: InputType | undefined;
  /** In place of the shell's environment. They override .env. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  readonly profiles?: readonly string[] | undefined;
  /** The services that the project has in the cluster, for `withRunningGuests`. */
  readonly running?: readonly string[] | undefined;
  /** Like `docker compose -p`. */
  readonly project?: string | undefined;
  /** The project's name if its files do not give one. */
  readonly defaultProject?: string | undefined;
  /** Like `-n`: an object that names another namespace is rejected. */
  readonly namespace?: string | undefined;
}

export interface ReadObject {
  readonly source: string;
  readonly object: AnyObject;
  readonly lines?: Readonly<Record<string, number>> | undefined;
}

/** A variable that a Compose file uses. */
export interface Variable {
  readonly name: string;
  readonly fallback?: string | undefined;
  /** The file has no default for it. */
  readonly isNeeded: boolean;
  readonly isInEnvFile: boolean;
  /** One of Coolify's variables, which gets a value from `generatedValues` if it has none. */
  readonly generate?: "secret" | "user" | "domain" | undefined;
}

export interface ReadResult {
  /** Why the files cannot be deployed. There are no objects then. */
  readonly problem?: string | undefined;
  readonly objects: readonly ReadObject[];
  /** The exact name of the Compose project. */
  readonly project?: string | undefined;
  /** Undefined if no files could be selected. */
  readonly type?: InputType | undefined;
  /** `services`, `declared` and `generalNotes` are as in `Composed`. They are undefined for manifests. */
  readonly services?: readonly ServiceInfo[] | undefined;
  readonly declared?: readonly string[] | undefined;
  readonly generalNotes?: readonly string[] | undefined;
  /**
   * Inactive services that would run in another service's pod. If there are any, the objects depend on
   * `DeployInput.running`.
   */
  readonly inactiveGuests?: readonly string[] | undefined;
  readonly notes: readonly string[];
  readonly variables: readonly Variable[];
  /** Paths that the project refers to and that are not in the tree. */
  readonly missingFiles: readonly string[];
  /** The files of the tree that were not read. */
  readonly unusedFiles?: readonly string[] | undefined;
}

/** Reports bad input in `problem`, and rejects only if it cannot run. */
export type Reader = (input: DeployInput) => Promise<ReadResult>;

export const unreadable = (problem: string): ReadResult => ({
  problem,
  objects: [],
  notes: [],
  variables: [],
  missingFiles: [],
});

export const limits = {
  files: 5000,
  treeBytes: 16 << 20,
  objects: 500,
  /** The total size of all objects as JSON, after aliases and variables are expanded. */
  objectBytes: 4 << 20,
  depth: 100,
} as const;

/** Why the tree cannot be read, if it is too large or has an invalid path. */
export function treeProblem(files: FileTree): string | undefined {
  if (files.size > limits.files) return `there are ${files.size} files, and the limit is ${limits.files}`;
  let size = 0;
  for (const [path, { bytes }] of files) {
    if (path.split("/").some((part) => /^\.{0,2}$/.test(part)) || path.includes("\0"))
      return `${JSON.stringify(path)} is not a valid file name: use a relative path without "." or ".."`;
    size += bytes.length;
  }
  return size > limits.treeBytes ? `the files are larger than ${limits.treeBytes >> 20} MiB in total` : undefined;
}
