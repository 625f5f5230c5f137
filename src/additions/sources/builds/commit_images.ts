/**
 * Provides the container images for the Compose services in a Git commit. An image is built only if the cache has no
 * usable image with the same build inputs.
 */
import { createHash } from "node:crypto";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { mayImageBePruned } from "../../builds/cluster/retention.ts";
import { includedEntries } from "../../builds/context/pack.ts";
import type { BuildEvent } from "../../builds/protocol.ts";
import { buildServices } from "../../deploy/builds/build_services.ts";
import type { PreparedService } from "../../deploy/builds/order.ts";
import type { Bundle } from "../../deploy/bundle.ts";
import type { SourceContext } from "../context.ts";
import type { AttemptContext, OpenCommit } from "../load_commit.ts";
import { type CommitEntry, ContextFiles } from "./context_files.ts";
import { findImage, type Images, type StoredBuilds, withImage } from "./stored_builds.ts";

export interface ImageRequest {
  readonly openCommit: OpenCommit;
  /** The commit's objects, with placeholder images. */
  readonly bundle: Bundle;
  /** Part of the cache key. `source sync --rebuild` changes it to force new builds. */
  readonly rebuildId: string;
  /**
   * The image cache. Each image is added as soon as it is built, so that it is kept even if another service's build
   * fails.
   */
  readonly cache: { builds: StoredBuilds };
  /**
   * Whether a cached image seems to have disappeared from the nodes, for example because pods fail to pull it. If so,
   * it is rebuilt.
   */
  mayImageBeMissing(image: string): boolean;
  /** Called before each build. If it throws, the build does not start. */
  beforeBuild(service: string): Promise<void>;
  log(lines: string): void;
}

export async function ensureCommitImages(
  context: SourceContext,
  attempt: AttemptContext,
  request: ImageRequest,
): Promise<Images> {
  const { client, clock, signingKey } = context;
  const { openCommit, bundle, cache } = request;
  const { namespace } = bundle;
  const { images } = await buildServices(attempt, {
    bundle,
    builds: openCommit.readResult.builds ?? [],
    files: new ContextFiles(openCommit.fetched, openCommit.tree, clock),
    onEvent: (event) => request.log(eventLines(event)),
    async withCache(build, run) {
      const digest = await inputsDigest(build, request.rebuildId);
      const cached = findImage(cache.builds, signingKey, digest)?.built;
      if (
        cached &&
        !request.mayImageBeMissing(cached.image) &&
        !(await mayImageBePruned(client, { namespace, name: build.spec.name, image: cached.image }))
      )
        return cached;
      await request.beforeBuild(build.service);
      const built = await run();
      cache.builds = withImage(cache.builds, signingKey, digest, built);
      return built;
    },
  });
  return images;
}

/** Hashes everything that is sent to the builder, except modification times. No file is read. */
async function inputsDigest({ spec, directories }: PreparedService, rebuildId: string): Promise<string> {
  const hash = createHash("sha256")
    .update(rebuildId)
    .update(canonicalJson(JSON.parse(JSON.stringify(spec))));
  for (const directory of directories)
    for await (const entry of includedEntries(directory)) {
      const { path, type, mode, target, blobId }: CommitEntry = entry;
      hash.update(JSON.stringify([directory.index, path, type, mode, target, blobId]));
    }
  return hash.digest("hex");
}

function eventLines(event: BuildEvent): string {
  if (event.type === "log") return event.text;
  if (event.type === "warning") return `Warning: ${event.message}\n`;
  if (event.type === "placed" && event.ahead > 0) return `Queued on ${event.node}, at position ${event.ahead}\n`;
  return "";
}
