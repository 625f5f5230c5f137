/** Runs an app's builds, and records a failed one as a release. */

import { recordFailedBuild } from "../../apply/releases/recorder.ts";
import { ComposeError } from "../../compose/syntax/compose_error.ts";
import { ServiceBuildFailed } from "../../load/builds/build_services.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { App } from "./app.ts";

export async function build(context: DeployContext, app: App): Promise<Pick<App, "bundle" | "options">> {
  const { bundle, options } = app;
  const built = await app.build?.().catch(async (error: unknown) => {
    // A mistyped path has built nothing, and must not be kept as a pending setting.
    if (error instanceof ServiceBuildFailed && !["Superseded", "InvalidContext"].includes(error.failure.reason))
      await recordFailedBuild(context, bundle, { ...options.release, buildLog: error.log });
    // The built image may lack something, such as a port. The corrected command then needs the other settings too.
    else if (error instanceof ComposeError)
      await recordFailedBuild(context, bundle, { ...options.release, buildLog: `${error.message}\n` });
    throw error;
  });
  if (built === undefined) return { bundle, options };
  return { bundle: built.bundle, options: { ...options, release: { ...options.release, buildLog: built.buildLog } } };
}
