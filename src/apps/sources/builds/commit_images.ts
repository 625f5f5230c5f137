import type { BuildEvent } from "../../builds/protocol.ts";
import { buildServices } from "../../load/builds/build_services.ts";
import type { Bundle } from "../../model/bundle.ts";
import { ContextFiles } from "../commit/context_files.ts";
import type { AttemptContext, OpenCommit } from "../commit/load_commit.ts";
import type { SourceContext } from "../definition/context.ts";
import type { Images, StoredBuilds } from "../definition/stored_builds.ts";

export interface ImageRequest {
  readonly openCommit: OpenCommit;
  /** The commit's objects, with placeholder images. */
  readonly bundle: Bundle;
  /** `source sync --rebuild` changes it. */
  readonly rebuildId: string;
  readonly pull?: boolean | undefined;
  readonly state: { builds: StoredBuilds };
  /** Called before each build. If it throws, the build does not start. */
  beforeBuild(service: string): Promise<void>;
  log(lines: string): void;
}

export async function ensureCommitImages(
  { clock }: SourceContext,
  attempt: AttemptContext,
  request: ImageRequest,
): Promise<Images> {
  const { openCommit, bundle, state, rebuildId } = request;
  const noCache = rebuildId !== (state.builds.rebuiltId ?? "");
  const { images } = await buildServices(attempt, {
    bundle,
    builds: openCommit.readResult.builds ?? [],
    files: new ContextFiles(openCommit.fetched, openCommit.tree, clock),
    noCache,
    pull: request.pull,
    reuse: {},
    onEvent: (event) => request.log(eventLines(event)),
    async beforeBuild(build) {
      await request.beforeBuild(build.service);
      return undefined;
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
