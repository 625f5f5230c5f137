/**
 * Builds the images of a project's services in the cluster. The CLI, the web console and Git sync all use this module.
 */
import { sleep } from "../../../env/clock.ts";
import { isAlreadyExists, isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { type BuildRequest, buildImage, findBuiltImage } from "../../builds/client.ts";
import { type BuildEvent, BuildFailed, type BuiltImage } from "../../builds/protocol.ts";
import type { ServiceBuild } from "../../compose/pods/service_builds.ts";
import { hasGeneratedHeading } from "../../compose/source_code/generated_dockerfile.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { createObject } from "../../model/api/objects.ts";
import { type Bundle, implicitNamespace } from "../../model/bundle.ts";
import { settingsAmong } from "../../model/settings/saved.ts";
import type { BuildFiles } from "./files/build_files.ts";
import { prepareBuild, withHints } from "./files/prepare.ts";
import { inBuildOrder, type PreparedService } from "./order.ts";
import type { Selection } from "./untracked/selection.ts";

export interface BuildServicesOptions {
  /** The project's objects before the build. Used for the namespace and the project name. */
  readonly bundle: Bundle;
  readonly builds: readonly ServiceBuild[];
  readonly files: BuildFiles;
  /** What the project's untracked files came to. It has chosen `files`. Absent for a commit, which has none. */
  readonly selection?: Pick<Selection, "failureHint" | "save"> | undefined;
  /**
   * Existing images, by service name. These services are not rebuilt, but other builds can use their images as a base.
   */
  readonly existingImages?: Readonly<Record<string, { readonly image: string }>> | undefined;
  /**
   * Receives the progress of each build. Together, the `log` events form the complete log, with a heading for each
   * service.
   */
  onEvent?(event: Exclude<BuildEvent, { type: "done" }>, build: PreparedService): void | Promise<void>;
  /** Replaces `build.context.archive()`, for example to show the upload's progress. */
  archiveOf?(build: PreparedService): AsyncIterable<Uint8Array>;
  /** Builds every service again, without the list of images and without BuildKit's cache. */
  readonly noCache?: boolean | undefined;
  /** Builds every service again, with the base images that the registries have now. */
  readonly pull?: boolean | undefined;
  /**
   * If set, a service is not built if the cluster has an image with the same inputs. Otherwise it is always built, so
   * that a moved base image is noticed.
   */
  readonly reuse?: Reuse | undefined;
  /** Called before each build. It may throw, or return an image to use without building. */
  beforeBuild?(build: PreparedService, inputsDigest: () => Promise<string>): Promise<BuiltImage | undefined>;
}

export interface Reuse {
  /** The images to prefer if several have the same inputs. */
  readonly running?: readonly string[];
  /** Ignores the images that are not in `running`. */
  readonly onlyRunning?: boolean;
}

export interface BuiltServices {
  /** The new images, by the service's name in the Compose file. */
  readonly images: Readonly<Record<string, BuiltImage>>;
  readonly log: string;
}

export class ServiceBuildFailed extends BuildFailed {
  readonly service: string;
  /** The log of all builds so far. It ends with the error. */
  readonly log: string;

  constructor(service: string, { failure }: BuildFailed, log: string) {
    super({ ...failure, message: `cannot build ${service}: ${failure.message}` });
    this.service = service;
    this.log = `${log}${this.message}\n`;
  }
}

/** The number of characters that are kept from the end of the log. */
const maxLogLength = 256 * 1024;

/**
 * Checks every service's build files, and then builds the images one at a time. No workload is changed. Throws
 * ServiceBuildFailed if a build fails, and StatusError if the server rejects the request.
 */
export async function buildServices(context: DeployContext, options: BuildServicesOptions): Promise<BuiltServices> {
  const built = await buildAll(context, options).catch(async (error: unknown) => {
    // The next attempt must not ask again.
    if (error instanceof ServiceBuildFailed) await options.selection?.save({});
    throw error;
  });
  await options.selection?.save(built.images);
  return built;
}

async function buildAll(context: DeployContext, options: BuildServicesOptions): Promise<BuiltServices> {
  const { bundle, builds, files, noCache, pull } = options;
  let log = "";
  const rethrowFor = (service: string) => (error: unknown) => {
    throw error instanceof BuildFailed ? new ServiceBuildFailed(service, error, log) : error;
  };
  const run = async (build: PreparedService) => {
    const known = await imageWithoutBuilding(context, options, build);
    if (known !== undefined) return known;
    const onEvent: BuildRequest["onEvent"] = (event) => {
      if (event.type === "log") log = (log + event.text).slice(-maxLogLength);
      if (event.type === "warning") log += `Warning: ${event.message}\n`;
      return options.onEvent?.(event, build);
    };
    await onEvent({ type: "log", text: `Building ${build.spec.name}\n` });
    const archive = () => options.archiveOf?.(build) ?? build.context.archive();
    return buildInNamespace(context, bundle, {
      spec: { ...build.spec, ...(noCache && { noCache }), ...(pull && { pull }) },
      archive,
      onEvent,
    });
  };

  const existing = new Map(Object.entries(options.existingImages ?? {}));
  const prepared: PreparedService[] = [];
  for (const build of builds.filter(({ service }) => !existing.has(service))) {
    const name = repositoryName(bundle, build.service);
    prepared.push({ ...build, ...(await prepareBuild(files, name, build).catch(rethrowFor(build.service))) });
  }
  const images = new Map<string, BuiltImage>();
  // Services with equal build sections, such as a web server and its worker, share one build.
  const imagesBySection = new Map<string, BuiltImage>();
  const alreadyBuilt = builds.filter(({ service }) => existing.has(service));
  for (const { baseServices, ...buildWithoutBases } of inBuildOrder(prepared, alreadyBuilt)) {
    const { service, spec } = buildWithoutBases;
    const bases = [...baseServices].map(([name, base]) => ({
      name,
      image: (images.get(base) ?? existing.get(base))?.image,
    }));
    const key = `${bundle.project}/${spec.name}`;
    const build = { ...buildWithoutBases, spec: { ...spec, key, contexts: [...spec.contexts, ...bases] } };
    const buildSectionKey = JSON.stringify([build.build, bases]);
    const image =
      imagesBySection.get(buildSectionKey) ??
      (await run(build)
        .catch(explainGenerated(bundle, build, () => log))
        .catch((error) => Promise.reject(withHints(error, [build.gitHint, options.selection?.failureHint(service)])))
        .catch(rethrowFor(service)));
    imagesBySection.set(buildSectionKey, image);
    images.set(service, image);
  }
  return { images: Object.fromEntries(images), log };
}

/**
 * Errors that have another cause than the language's version, such as a malformed file or a stale lock file. The list
 * is of these, because a wrong version can fail in any way.
 */
const unrelatedToVersion = new RegExp(
  [
    "ERROR: (Invalid requirement|Could not open requirements file)",
    "npm (error|ERR!) (code (EJSONPARSE|EUSAGE|ETARGET|E40[134]|ENOTFOUND|EAI_AGAIN)|Missing script)",
    "ERR_PNPM_OUTDATED_LOCKFILE|lockfile needs to be updated|pyproject.toml changed significantly",
    "missing go.sum entry|Non-parseable POM|does not contain valid JSON|[Nn]o space left on device",
  ].join("|"),
);

/** The owner has never seen a generated Dockerfile, so the error shows its step, and any version that Wherry chose. */
function explainGenerated(
  { manifests, projectName: name = "", namespace }: Bundle,
  { build }: ServiceBuild,
  log: () => string,
) {
  return (error: unknown): never => {
    const text = build.dockerfile_inline ?? "";
    if (!(error instanceof BuildFailed) || !hasGeneratedHeading(text)) throw error;
    const { reason, line, message } = error.failure;
    const objects = manifests.map(({ object }) => object);
    const isOfVersion = reason === "StepFailed" ? !unrelatedToVersion.test(log()) : reason === "BaseImageUnavailable";
    const isQuoted = /^(Dockerfile line \d+: )?process "/.test(message);
    const lines = [
      message.replace(`Dockerfile line ${line}: `, ""),
      line && `The step is in the Dockerfile that Wherry generated${isQuoted ? "" : `: ${text.split("\n")[line - 1]}`}`,
      isOfVersion && settingsAmong(objects, { name, namespace })?.detected?.versionAdvice,
    ];
    throw new BuildFailed({ ...error.failure, message: lines.filter(Boolean).join("\n") });
  };
}

async function imageWithoutBuilding(
  { api, clock, signal }: DeployContext,
  { bundle, noCache, pull, reuse, beforeBuild }: BuildServicesOptions,
  build: PreparedService,
): Promise<BuiltImage | undefined> {
  let digest: Promise<string> | undefined;
  // Yield to the event loop first, because hashing files that are in memory does no I/O.
  const inputsDigest = () => (digest ??= sleep(clock, 0).then(() => build.context.inputsDigest(build.spec)));
  if (reuse !== undefined && !noCache && !pull) {
    const query = { name: build.spec.name, inputs: await inputsDigest(), running: [...(reuse.running ?? [])] };
    const found = await findBuiltImage(api, bundle.namespace, query, signal);
    if (found !== undefined && (!reuse.onlyRunning || query.running.includes(found.image))) return found;
  }
  return beforeBuild?.(build, inputsDigest);
}

/** Returns the last path segment of a service's image repository, such as "shop-web". */
export function repositoryName({ project = "" }: Pick<Bundle, "project">, service: string): string {
  const name = `${project}-${service}`.toLowerCase().slice(0, 128);
  return name.match(/[a-z0-9]+/g)?.join("-") ?? "app";
}

/**
 * Builds the image. If the server reports that the namespace is missing, creates the namespace and retries. The server
 * checks the build permission first, so an unauthorized user never leaves an empty namespace behind.
 */
async function buildInNamespace(
  { api, clock, signal }: DeployContext,
  bundle: Bundle,
  request: Pick<BuildRequest, "spec" | "archive" | "onEvent">,
): Promise<BuiltImage> {
  const build = () => buildImage(api, clock, { ...request, namespace: bundle.namespace, signal });
  try {
    return await build();
  } catch (error) {
    const namespace = implicitNamespace(bundle);
    const isNamespaceMissing =
      error instanceof StatusError && error.details?.kind === "namespaces" && isNotFound(error);
    if (!isNamespaceMissing || namespace === undefined) throw error;
    await createObject(api, namespace).catch((cause: unknown) => isAlreadyExists(cause) || Promise.reject(cause));
    return build();
  }
}
