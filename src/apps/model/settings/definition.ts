/**
 * An app's definition: its files, its settings and where they came from. Each release stores one, so that the app can
 * be deployed again without its directory. Editors of the namespace can write it. This module does no I/O.
 */
import { z } from "zod";
import type { ServiceInfo } from "../../compose/service/mounts.ts";
import { SavedSettings } from "./schema.ts";

export const StoredFile = z
  .strictObject({
    path: z.string().max(1024),
    text: z.string().optional(),
    base64: z.base64().optional(),
    isExecutable: z.boolean().optional(),
  })
  .refine(({ text, base64 }) => (text === undefined) !== (base64 === undefined), "expected either text or base64");
export type StoredFile = z.infer<typeof StoredFile>;

const Values = z.record(z.string(), z.string());

/** What the command line found on its host. With these answers, the files convert to the same objects anywhere. */
const HostOrigin = z.object({
  /** The absolute path that the definition's files are relative to. */
  root: z.string(),
  /** The Compose project's directory. */
  directory: z.string(),
  /** The first commit of the Git repository, and the deployed directory's path in it, as "COMMIT:PATH". */
  repository: z.string().optional(),
  /** Set if the host is a node. */
  node: z.string().optional(),
  /** The text files outside `root`, by absolute path. */
  texts: Values,
  /** The sources of bind mounts that did not exist. Nothing is known about any other path. */
  absent: z.array(z.string()).optional(),
  /** The sources of bind mounts, by absolute path. A file without `base64` is one of the definition's files. */
  mounts: z.record(
    z.string(),
    z.object({
      kind: z.enum(["file", "directory"]),
      files: z.union([
        z.literal("tooLarge"),
        z.array(z.object({ path: z.string(), mode: z.int(), base64: z.string().optional() })),
      ]),
      /** True if files that are added to the definition are mounted too. */
      isEditable: z.boolean(),
      /** See `MountSource`. */
      keptAs: z.union([z.literal("copy"), z.object({ node: z.string(), path: z.string() })]).optional(),
    }),
  ),
});
export type HostOrigin = z.infer<typeof HostOrigin>;

const KeptImage = z.object({
  image: z.string(),
  ports: z
    .array(z.object({ port: z.int(), protocol: z.string() }))
    .readonly()
    .optional(),
  volumes: z.array(z.string()).readonly().optional(),
});

export const AppDefinition = z.object({
  files: z.array(StoredFile).readonly(),
  paths: z.array(z.string()).readonly().optional(),
  settings: SavedSettings.omit({ files: true, directories: true }).partial(),
  buildsNamedImages: z.boolean().optional(),
  /** The values that the files took from a shell or from .env. The settings' variables override them. */
  environment: Values.optional(),
  origin: HostOrigin.optional(),
  /** The Dockerfile that was generated for uploaded Java code. A plan reads it, also in a rollback. */
  javaDockerfile: z.string().optional(),
  /** The built images, by service. Set if the build contexts are not among the files, so that nothing can be built. */
  keptImages: z.record(z.string(), KeptImage).optional(),
});
export type AppDefinition = z.infer<typeof AppDefinition>;

export function toStoredFile(path: string, bytes: Uint8Array, isExecutable = false): StoredFile {
  const buffer = Buffer.from(bytes);
  const isText = !buffer.includes(0) && Buffer.from(buffer.toString()).equals(buffer);
  const content = isText ? { text: buffer.toString() } : { base64: buffer.toString("base64") };
  return { path, ...content, ...(isExecutable && { isExecutable }) };
}

type FileTree = ReadonlyMap<string, { readonly bytes: Uint8Array; readonly isExecutable?: boolean | undefined }>;

export const toStoredFiles = (tree: FileTree, keeps: (path: string) => boolean): StoredFile[] =>
  [...tree].flatMap(([path, { bytes, isExecutable }]) => (keeps(path) ? toStoredFile(path, bytes, isExecutable) : []));

export const toFileTree = (files: readonly StoredFile[]): FileTree =>
  new Map(
    files.map(({ path, text, base64 = "", isExecutable }) => [
      path,
      { bytes: text === undefined ? Buffer.from(base64, "base64") : Buffer.from(text), isExecutable },
    ]),
  );

export const isUsedByServices = (services: readonly ServiceInfo[], name: string): boolean =>
  services.some(({ variables, fromEnvFiles }) => name in variables || fromEnvFiles?.includes(name));

export const unsavedBuildValue = "not-saved";

/**
 * Replaces the values that only builds use, because they are often tokens that the namespace's editors must not see.
 * The replacement satisfies a file that requires the variable.
 */
export const withoutBuildValues = (
  values: Readonly<Record<string, string>>,
  variables: readonly { readonly name: string; readonly isBuildOnly?: boolean | undefined }[],
) =>
  Object.fromEntries(
    Object.entries(values).map(([name, value]) => [
      name,
      value && variables.some((one) => one.name === name && one.isBuildOnly) ? unsavedBuildValue : value,
    ]),
  );
