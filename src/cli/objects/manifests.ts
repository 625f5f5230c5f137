import { looksLikeComposeFile } from "../../apps/model/api/text.ts";
import { k3sKindAdvice } from "../../apps/model/objects/k3s_kinds.ts";
import type { Manifest } from "../../apps/model/objects/manifest.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { DiskError } from "../../env/disk.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import { encodingProblem } from "../../lib/user_files/encoding_problem.ts";
import { parseYamlDocuments, separateJsonObjects } from "../../lib/yaml/documents.ts";
import type { Cli } from "../cli.ts";
import type { ComposeOptions } from "../compose/given_files.ts";
import { ExitError, formatError, UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";
import { filterManifests, rejectItemsOnNonList, validateLabelsAndAnnotations } from "./manifest_filter.ts";

export type { Manifest };

export interface ReadOptions {
  readonly recursive: boolean;
  /** The namespace for objects that specify none. If undefined, those objects are left without one. */
  readonly namespace: string | undefined;
  /** Return only the objects with these labels. It is an error if there are none. */
  readonly selector?: string | undefined;
  /** Options for the Compose files among the sources. */
  readonly compose?: ComposeOptions | undefined;
  /** Receives the error for an invalid file or document, and reading continues. If unset, the first error is thrown. */
  readonly onError?: (error: unknown) => void;
}

/** Reads all objects from the given files, directories, URLs and "-" (standard input), in order. Lists are expanded. */
export async function readManifests(
  cli: Cli,
  sources: readonly string[],
  { recursive, namespace, selector, compose, onError }: ReadOptions,
): Promise<Manifest[]> {
  const manifests: Manifest[] = [];
  /** The Compose files found so far. They are merged into one project at the end. */
  const composeFiles: { readonly path: string; readonly text: string }[] = [];
  let hasErrors = false;
  const reportError = (error: unknown) => {
    if (onError === undefined || error instanceof UsageError) throw error;
    hasErrors = true;
    onError(error);
  };
  for (const source of cli.flags.isKustomization ? sources : await splitSources(cli, sources))
    for await (const [path, text] of readSource(cli, source, recursive))
      try {
        // Accept a Compose file only if it was named explicitly, because a directory of manifests may contain an
        // unrelated Compose file.
        const isExplicit = path === source || path === "STDIN";
        if (isExplicit && looksLikeComposeFile(text)) {
          composeFiles.push({ path, text });
          continue;
        }
        for (const object of await parseDocuments(path, text, reportError)) {
          if (isExplicit && isComposeDocument(object)) {
            composeFiles.push({ path, text });
            break;
          }
          try {
            if (needsDiscovery(cli, object)) await (await import("../client/custom_kinds.ts")).discoverCustomKinds(cli);
            const manifest = toManifest(cli, path, object, namespace);
            rejectItemsOnNonList(manifest);
            if (selector) validateLabelsAndAnnotations(manifest);
            manifests.push(manifest);
          } catch (error) {
            reportError(error);
          }
        }
      } catch (error) {
        reportError(error);
      }
  if (composeFiles.length > 0) {
    const { readComposeObjects } = await import("../compose/given_files.ts");
    const source = composeFiles.map(({ path }) => path).join(", ");
    const manifestOnlyFlag = compose?.manifestOnlyFlag ?? (selector ? "--selector" : undefined);
    const project = await readComposeObjects(cli, composeFiles, namespace, {
      profiles: [],
      ...compose,
      manifestOnlyFlag,
    });
    for (const object of project.objects) manifests.push(toManifest(cli, source, object, project.namespace));
  }
  if (manifests.length + composeFiles.length === 0 && !hasErrors) throw new UsageError("no objects passed to apply");
  if (!selector) return manifests;
  const matching = filterManifests(manifests, selector);
  if (matching.length === 0 && !hasErrors)
    throw new Error(`no objects passed: no object in the files matches -l ${selector}`);
  return matching;
}

interface ManifestFlags {
  readonly filename: readonly string[];
  readonly recursive?: true | undefined;
  readonly selector?: string | undefined;
  readonly compose?: ComposeOptions | undefined;
  /** Do not fail if there is no kubeconfig. Objects then get a namespace only from their manifest or from -n. */
  readonly isOffline?: boolean | undefined;
}

/** Reads the manifests. Returns the valid objects, and an error for each invalid file or document. */
export async function readManifestsAndErrors(
  cli: Cli,
  { filename, recursive, selector, compose, isOffline }: ManifestFlags,
): Promise<{ readonly manifests: readonly Manifest[]; readonly errors: readonly unknown[] }> {
  const { namespace } = await cli.session().catch((error: unknown) => {
    if (isOffline === true) return { namespace: cli.flags.namespace };
    throw error;
  });
  const errors: unknown[] = [];
  const onError = (error: unknown) => void errors.push(error);
  const manifests = await readManifests(cli, filename, {
    recursive: recursive === true,
    namespace,
    selector,
    compose,
    onError,
  });
  return { manifests, errors };
}

/** Returns an error formatter for `forEachManifest`. Its messages have the form: error when creating "web.yaml": ... */
export const errorFormatterFor = (action: string) => (error: unknown, source: string) =>
  formatError(error, `error when ${action} "${source}"`);

/**
 * Calls `work` for each object in the files. If an object fails, prints the error as formatted by `formatFailure` and
 * continues. Throws ExitError at the end if anything failed.
 */
export async function forEachManifest(
  cli: Cli,
  files: ManifestFlags,
  formatFailure: (error: unknown, source: string) => string,
  work: (manifest: Manifest) => Promise<void>,
): Promise<readonly Manifest[]> {
  const { manifests, errors } = await readManifestsAndErrors(cli, files);
  let failed = errors.length > 0;
  for (const manifest of manifests) {
    try {
      await work(manifest);
    } catch (error) {
      failed = true;
      await cli.warn(formatFailure(error, manifest.source));
    }
  }
  for (const error of errors) await cli.warn(formatError(error));
  if (failed) throw new ExitError(1);
  return manifests;
}

/** Whether a document is a Compose file: it has `services` or `include`, and neither apiVersion nor kind. */
function isComposeDocument({ apiVersion, kind, services, include }: AnyObject): boolean {
  return apiVersion === undefined && kind === undefined && (isRecord(services) || include !== undefined);
}

/**
 * Whether API discovery must run because the object's kind is unknown. `generation === 1` means that discovery has not
 * run yet.
 */
function needsDiscovery({ kinds }: Cli, { apiVersion = "", kind = "" }: AnyObject): boolean {
  return kinds.generation === 1 && apiVersion !== "" && kind !== "" && kinds.byKind(apiVersion, kind) === undefined;
}

/**
 * Splits `-f a,b` at its commas, as kubectl does. Unlike in kubectl, a URL or the name of an existing file is not
 * split.
 */
async function splitSources({ env }: Cli, sources: readonly string[]): Promise<string[]> {
  const exists = (source: string) =>
    env.disk.list(absolutePath(env.workingDirectory, source)).then(
      () => true,
      // Listing fails if the source is not a directory, so check for a file next. If that check fails too, treat the
      // source as missing. For example, a long comma-separated list can exceed the maximum length of a path.
      () => env.disk.exists(absolutePath(env.workingDirectory, source)).catch(() => false),
    );
  // Reject an empty name, because it would resolve to the working directory.
  if (sources.includes(""))
    throw new UsageError("-f requires a file, directory or URL. For the working directory, use -f .");
  const expandedSources: string[] = [];
  for (const source of sources)
    if (isUrl(source) || !source.includes(",") || (await exists(source))) expandedSources.push(source);
    else {
      const names = source.split(",");
      if (names.includes("")) throw new UsageError(`the path "${source}" does not exist`);
      expandedSources.push(...names);
    }
  return expandedSources;
}

const isUrl = (source: string) => /^https?:\/\//.test(source);

async function* readSource(cli: Cli, source: string, recursive: boolean): AsyncGenerator<[string, string]> {
  if (cli.flags.isKustomization) {
    const { buildKustomization } = await import("../../apps/load/read/kustomize.ts");
    // Kustomize also accepts a Git repository, in several notations.
    const isRemote = /^([\w+]+:\/\/|[\w.-]+@[\w.-]+:|github\.com\/)/.test(source);
    const target = isRemote && !source.startsWith("-") ? source : absolutePath(cli.env.workingDirectory, source);
    const { yaml, warnings } = await buildKustomization(cli.env.commandRunner, target);
    if (warnings !== "") await cli.warn(warnings);
    yield [source, decodeManifest(source, yaml)];
    return;
  }
  if (source === "-") {
    const chunks: Uint8Array[] = [];
    for await (const chunk of cli.env.terminal.input()) chunks.push(chunk);
    yield [
      "STDIN",
      decodeManifest(
        "standard input",
        new Uint8Array(await new Blob(chunks.map((p) => Uint8Array.from(p))).arrayBuffer()),
      ),
    ];
    return;
  }
  if (isUrl(source)) {
    const response = await cli.env.httpClient.fetch(source, {
      isExternal: true,
      limits: { maxBytes: 256 << 20, totalMs: 600_000, attempts: 2 },
    });
    if (!response.ok) throw new Error(`unable to read URL "${source}", server reported ${response.status}`);
    yield [source, decodeManifest(source, await response.bytes())];
    return;
  }
  yield* readFiles(cli, absolutePath(cli.env.workingDirectory, source), source, recursive, true);
}

async function* readFiles(
  cli: Cli,
  path: string,
  displayPath: string,
  recursive: boolean,
  isExplicit: boolean,
): AsyncGenerator<[string, string]> {
  const { disk } = cli.env;
  let entries: string[] | undefined;
  try {
    entries = await disk.list(path);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    if (error.code === "ENOENT") throw new UsageError(`the path "${displayPath}" does not exist`);
    if (error.code !== "ENOTDIR") throw error;
  }
  if (entries === undefined) {
    if (isExplicit || /\.(json|ya?ml)$/.test(path))
      yield [displayPath, decodeManifest(displayPath, await disk.readFile(path))];
    return;
  }
  if (!isExplicit && !recursive) return;
  for (const entry of entries)
    yield* readFiles(cli, `${path}/${entry}`, `${displayPath.replace(/\/+$/, "")}/${entry}`, recursive, false);
}

function decodeManifest(path: string, bytes: Uint8Array): string {
  const problem = encodingProblem(path, bytes);
  if (problem !== undefined) throw new Error(`error parsing ${problem}`);
  return decodeFile(bytes);
}

/** Parses YAML or JSON documents and expands Lists. After a syntax error, returns the documents that precede it. */
async function parseDocuments(path: string, text: string, reportError: (error: unknown) => void): Promise<AnyObject[]> {
  const objects: AnyObject[] = [];
  for (const document of await parseYamlDocuments(separateJsonObjects(text))) {
    if ("problem" in document) {
      reportError(new Error(`error parsing ${path}: ${document.problem}`));
      break;
    }
    const { value } = document;
    if (value === null) continue;
    if (!isRecord(value))
      throw new Error(`error validating ${path}: a document is not an object with kind and apiVersion`);
    const object = anyObject(value);
    const items = object.items;
    if (object.kind?.endsWith("List") === true && Array.isArray(items)) objects.push(...items.map(anyObject));
    else objects.push(object);
  }
  return objects;
}

function toManifest(cli: Cli, source: string, object: AnyObject, namespace: string | undefined): Manifest {
  const { apiVersion, kind: kindName, metadata } = object;
  if (typeof apiVersion !== "string" || apiVersion === "")
    throw new Error(`error validating "${source}": apiVersion not set`);
  if (typeof kindName !== "string" || kindName === "") throw new Error(`error validating "${source}": kind not set`);
  const kind = cli.kinds.byKind(apiVersion, kindName);
  const name = metadata?.name ?? "";
  const advice = k3sKindAdvice(apiVersion, kindName);
  if (kind === undefined)
    throw new Error(
      `resource mapping not found for name: "${name}" namespace: "${metadata?.namespace ?? ""}" from "${source}": no matches for kind "${kindName}" in version "${apiVersion}"${advice === undefined ? "" : `. ${advice}`}`,
    );
  if (name === "" && !metadata?.generateName)
    throw badRequest(`error when reading "${source}": resource name may not be empty`);
  if (!kind.namespaced) return { source, kind, object, originalObject: object, name, namespace: undefined };
  const manifestNamespace = metadata?.namespace;
  if (manifestNamespace && cli.flags.namespace !== undefined && manifestNamespace !== cli.flags.namespace)
    throw new Error(
      `the namespace from the provided object "${manifestNamespace}" does not match the namespace "${cli.flags.namespace}". You must pass '--namespace=${manifestNamespace}' to perform this operation.`,
    );
  const effectiveNamespace = manifestNamespace || namespace;
  if (effectiveNamespace === undefined)
    return { source, kind, object, originalObject: object, name, namespace: undefined };
  const namespaced = { ...object, metadata: { ...metadata, namespace: effectiveNamespace } };
  return { source, kind, object: namespaced, originalObject: object, name, namespace: effectiveNamespace };
}
