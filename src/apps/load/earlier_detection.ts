/** Keeps an app without a Dockerfile on what its last deploy has detected. See ../dockerfiles/DESIGN.md. */
import { DeployError } from "../model/api/context.ts";
import type { SourceCode } from "../model/deploy_input.ts";
import type { Detected, SavedSettings } from "../model/settings/schema.ts";

/** Throws DeployError if the app has had a Dockerfile of its own, unless the owner has chosen the source code. */
export function earlierDetection(saved: SavedSettings | undefined, code: SourceCode): Detected | undefined {
  if (saved?.isDockerfileApp && saved.detected === undefined && !code.isChosen)
    throw new DeployError(
      `there is no Dockerfile at ${code.directory}, but this app is built from one. Restore it. To build without one, choose ${code.marker} with -f, or as a Git source's path`,
    );
  return saved?.detected;
}
