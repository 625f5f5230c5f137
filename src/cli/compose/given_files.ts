/** Reads the Compose files among the `-f` arguments of `apply`, `delete` and the other kubectl commands. */

import type { Source } from "../../apps/compose/project/project.ts";
import type { ComposedObject } from "../../apps/compose/service/context.ts";
import { ComposeError } from "../../apps/compose/syntax/compose_error.ts";
import { textsOf } from "../../wherry_api/deploy/note.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";
import { readDefinition } from "./definition.ts";
import { type ComposeDeployment, convertProject, loadServices } from "./deployment.ts";
import { resolveTargetWithSettings, warnAboutOverriddenVariables, withGeneratedValues } from "./target.ts";

export interface ComposeOptions {
  readonly profiles: readonly string[];
  /** The name of a flag on the command line that works only with manifests. If set, Compose files are rejected. */
  readonly manifestOnlyFlag?: string | undefined;
  /**
   * If true, Compose settings are accepted even if Wherry would handle them differently from Docker Compose. This is
   * for commands that do not apply the objects.
   */
  readonly isLenient?: boolean;
  /** Only convert the project, without looking it up in the cluster. */
  readonly isOffline?: boolean;
  /** Called with each object if the project is converted without a cluster lookup. */
  readonly onConverted?: (object: ComposedObject) => void;
  /**
   * If set, this callback receives the deployment plan, and the caller handles the project itself. The project's
   * objects are then omitted from the result.
   */
  readonly onPlanned?: (deployment: ComposeDeployment) => void;
}

/**
 * Converts Compose files to Kubernetes objects, and returns them with the project's namespace. A project that already
 * exists keeps its namespace, and a new project uses `namespace`.
 */
export async function readComposeObjects(
  cli: Cli,
  composeFiles: readonly Source[],
  namespace: string | undefined,
  { profiles, manifestOnlyFlag, isLenient, isOffline, onConverted, onPlanned }: ComposeOptions,
): Promise<{ readonly objects: readonly ComposedObject[]; readonly namespace: string | undefined }> {
  if (manifestOnlyFlag !== undefined)
    throw new UsageError(
      `${manifestOnlyFlag} works only with manifests, and ${composeFiles[0]?.path} is a Compose file. To deploy some services, use wherry compose up SERVICE. To delete services that have left the file, use wherry compose up --remove-orphans`,
    );
  const { environment, workingDirectory } = cli.env;
  const sources = composeFiles.map(({ path, text }) => ({
    path: absolutePath(workingDirectory, path === "STDIN" || path.includes("://") ? "compose.yaml" : path),
    text,
  }));
  try {
    const options = { environment, profiles };
    if (isOffline || namespace === undefined) {
      const definition = await readDefinition(cli, sources, options);
      const project = await (await definition.withName(definition.givenName)).enabledProject();
      const { objects, notes, services } = await convertProject(cli, project, { isLenient });
      const labelErrors = services.flatMap(({ labelError }) => labelError ?? []);
      for (const note of isOffline ? [...textsOf(notes), ...labelErrors] : []) await cli.warn(`note: ${note}`);
      for (const object of objects) onConverted?.(object);
      return { objects, namespace };
    }
    const locatedProject = await resolveTargetWithSettings(cli, { sources, options }, namespace);
    if (!isLenient)
      await warnAboutOverriddenVariables(cli, { sources, options }, locatedProject, locatedProject.definition.settings);
    // Generate values such as SERVICE_PASSWORD_DB only when deploying, because other commands would not store them.
    const target = onPlanned && !isLenient ? await withGeneratedValues(cli, locatedProject) : locatedProject;
    const project = await target.definition.enabledProject();
    const deployment = await loadServices(cli, target, project, Object.keys(project.services), { isLenient });
    onPlanned?.(deployment);
    return { objects: onPlanned ? [] : deployment.converted.objects, namespace: target.namespace };
  } catch (error) {
    if (error instanceof ComposeError) throw new UsageError(error.message);
    throw error;
  }
}
