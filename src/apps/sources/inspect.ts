/**
 * Reports what Wherry would deploy from a Git repository, so that the user can check before adding it as a Git source.
 */
import { textsOf } from "../../wherry_api/deploy/note.ts";
import { objectName } from "../compose/project/names.ts";
import { DeployError } from "../model/api/context.ts";
import { refOf } from "../model/objects/manifest.ts";
import {
  type CommitRequest,
  createAttemptContext,
  type OpenCommit,
  resolveNewestCommit,
  withCommit,
} from "./commit/load_commit.ts";
import type { SourceContext } from "./definition/context.ts";
import type { SourceInspection } from "./definition/source.ts";

/** Throws SourceError if the repository cannot be read. A problem with its files is part of the result. */
export async function inspectRepository(
  context: SourceContext,
  request: Omit<CommitRequest, "ref">,
  signal: AbortSignal,
): Promise<SourceInspection> {
  const { name, draft } = request;
  const ref = await resolveNewestCommit(context, draft, signal);
  const result = await withCommit(
    context,
    createAttemptContext(context, draft, signal),
    { ...request, ref },
    describeCommit,
  );
  const empty = { name, services: [], objects: [], variables: [], notes: [] };
  return "error" in result
    ? { ...empty, commit: result.commit, problem: result.error.message, consoleProblem: result.error.consoleText }
    : { ...empty, ...result };
}

async function describeCommit({ fetched: { commit }, readResult, convert }: OpenCommit) {
  const { isDockerfileApp, type, variables, builds = [] } = readResult;
  const detection = { commit, detected: isDockerfileApp ? ("dockerfile" as const) : type, variables: [...variables] };
  try {
    const { bundle, notes } = await convert();
    const builtNames = builds.map(({ service }) => objectName(service));
    return {
      ...detection,
      namespace: bundle.namespace,
      services: bundle.services.map(({ name }) => ({ name, isBuilt: builtNames.includes(name) })),
      objects: bundle.manifests.map(refOf),
      notes: [...notes, ...textsOf([...(bundle.fileNotes ?? []), ...bundle.notes])],
    };
  } catch (error) {
    if (!(error instanceof DeployError)) throw error;
    return { ...detection, problem: error.message, consoleProblem: error.consoleText };
  }
}
