/**
 * Provides the container images for the Compose services in a Git commit. An image is built only if the cluster has
 * none with the same build inputs.
 */
import { readImageList } from "../../builds/cluster/image_list.ts";
import type { BuildEvent } from "../../builds/protocol.ts";
import { buildServices } from "../../load/builds/build_services.ts";
import type { PreparedService } from "../../load/builds/order.ts";
import type { Bundle } from "../../model/bundle.ts";
import { ContextFiles } from "../commit/context_files.ts";
import type { AttemptContext, OpenCommit } from "../commit/load_commit.ts";
import type { SourceContext } from "../definition/context.ts";
import type { Images, StoredBuilds } from "../definition/stored_builds.ts";
import { findLegacyImage, legacyInputsDigest } from "./legacy_images.ts";

export interface ImageRequest {
  readonly openCommit: OpenCommit;
  /** The commit's objects, with placeholder images. */
  readonly bundle: Bundle;
  /** `source sync --rebuild` changes it. */
  readonly rebuildId: string;
  readonly pull?: boolean | undefined;
  readonly state: { builds: StoredBuilds };
  /** Whether the nodes seem to have lost an image that an earlier release has built. */
  mayImageBeMissing(image: string): boolean;
  /** Called before each build. If it throws, the build does not start. */
  beforeBuild(service: string): Promise<void>;
  log(lines: string): void;
}

export async function ensureCommitImages(
  { client, clock, signingKey }: SourceContext,
  attempt: AttemptContext,
  request: ImageRequest,
): Promise<Images> {
  const { openCommit, bundle, state, rebuildId } = request;
  const findLegacy = async (build: PreparedService) => {
    if (state.builds.images.length === 0) return undefined;
    const built = findLegacyImage(state.builds, signingKey, await legacyInputsDigest(build, rebuildId));
    if (built === undefined || request.mayImageBeMissing(built.image)) return undefined;
    return (await readImageList(client, bundle.namespace)).some(({ image }) => image === built.image)
      ? built
      : undefined;
  };
  const noCache = rebuildId !== (state.builds.rebuiltId ?? "");
  const { images } = await buildServices(attempt, {
    bundle,
    builds: openCommit.readResult.builds ?? [],
    files: new ContextFiles(openCommit.fetched, openCommit.tree, clock),
    noCache,
    pull: request.pull,
    reuse: { findLegacy },
    onEvent: (event) => request.log(eventLines(event)),
    async beforeBuild(build) {
      // Earlier releases stored no `rebuiltId`. An image under the current ID shows that they have done the rebuild.
      const rebuilt = noCache ? await findLegacy(build) : undefined;
      if (rebuilt === undefined) await request.beforeBuild(build.service);
      return rebuilt;
    },
  });
  if (noCache) state.builds = { ...state.builds, rebuiltId: rebuildId };
  return images;
}

function eventLines(event: BuildEvent): string {
  if (event.type === "log") return event.text;
  if (event.type === "warning") return `Warning: ${event.message}\n`;
  if (event.type === "placed" && event.ahead > 0) return `Queued on ${event.node}, at position ${event.ahead}\n`;
  return "";
}
