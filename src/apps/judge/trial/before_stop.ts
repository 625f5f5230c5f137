/** Keeps what a release's pods show, before they are stopped. */

import { describeError } from "../../../env/log.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readReleases, updateReleases } from "../../model/releases/ledger.ts";
import { listWorkloads, withPodStates } from "../../model/releases/pods.ts";
import { withCurrentRelease } from "../../model/releases/release.ts";
import { interruptTrial } from "./open.ts";

/**
 * Stores the current state of the app's pods in its current release. Call this before the pods are stopped or removed.
 */
export async function recordPodStates({ api, clock, report, signal }: DeployContext, id: DeploymentId): Promise<void> {
  try {
    if ((await readReleases(api, id)).length === 0) return;
    const { objects } = await listWorkloads(api, id.namespace);
    await updateReleases(api, id, (releases) =>
      withCurrentRelease(releases, (current) => withPodStates(current, objects)),
    );
    await interruptTrial({ api, clock }, id);
  } catch (error) {
    signal?.throwIfAborted();
    if (!isForbidden(error))
      await report(noteOf`ReleaseNotUpdated: the newest release was not updated: ${describeError(error)}`);
  }
}
