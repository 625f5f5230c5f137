/**
 * `wherry delete -f` for a Compose file. Removes the project like `compose down --remove-orphans`, but prints
 * kubectl-style output.
 */

import { previewRemoval } from "../../apps/deploy/lifecycle/remove.ts";
import type { DeployEvent } from "../../apps/model/api/context.ts";
import type { ObjectRef } from "../../apps/model/objects/manifest.ts";
import { isWritableBindMount } from "../../apps/model/record/record.ts";
import { readRecord } from "../../apps/model/record/store.ts";
import type { RemovalRequest } from "../../apps/plan/facts/plan.ts";
import { readLines } from "../../client/rest/watch.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { listOneOffContainers } from "./containers.ts";
import type { ComposeDeployment } from "./deployment.ts";
import { withAllowFlagHints } from "./hazards.ts";
import {
  checkRemoval,
  deletedObjectsOf,
  isClaim,
  performRemoval,
  printKeptObjects,
  printNotes,
  removeOneOffContainers,
} from "./take_down.ts";

export interface ProjectDeleteOptions {
  /** Whether to delete the volumes too. If undefined, the user is prompted when stdin is a terminal. */
  readonly volumes: boolean | undefined;
  /** The IDs of the hazards (risky changes) that the user accepted with --allow. */
  readonly allow: readonly string[] | undefined;
  readonly isDryRun: boolean;
  readonly graceSeconds: number | undefined;
  /** 0 for no limit. */
  readonly timeoutMs: number;
  printDeleted(object: ObjectRef): Promise<void>;
}

/** Deletes the project. Returns false if there was nothing to delete. */
export async function deleteProject(
  cli: Cli,
  deployment: ComposeDeployment,
  options: ProjectDeleteOptions,
): Promise<boolean> {
  const { target, converted } = deployment;
  const context = await deployContext(cli);
  const declaredMounts = converted.services.flatMap(({ mounts }) => mounts);
  const baseRequest: RemovalRequest = {
    namespace: target.namespace,
    project: target.name,
    declaredMounts,
    allow: options.allow,
  };
  const claims = deletedObjectsOf(await previewRemoval(context, { ...baseRequest, volumes: true })).filter(isClaim);
  const claimNames = claims.map(({ name }) => name).join(", ");
  // A project without data is removed completely, including its record. For data in a bind mount, only the record
  // tells a later deploy from another host where it is.
  const record = await readRecord(context.api, { type: "compose", name: target.name, namespace: target.namespace });
  const hasBindData = record?.services.some(({ mounts }) => mounts.some(isWritableBindMount)) === true;
  const shouldDeleteVolumes =
    options.volumes ?? (claims.length === 0 ? !hasBindData : await confirmVolumeDeletion(cli, claimNames));
  const request = { ...baseRequest, volumes: shouldDeleteVolumes };
  // Exit with code 2 if a hazard was not accepted.
  const preview = await withAllowFlagHints(checkRemoval(cli, request), 2);
  const objectsToDelete = deletedObjectsOf(preview);
  if (!shouldDeleteVolumes && claims.length > 0)
    await cli.warn(`volumes were not deleted: ${claimNames} (use --volumes to delete them)`);
  if (options.isDryRun) {
    await printNotes(cli, preview);
    for (const object of objectsToDelete) await options.printDeleted(object);
    return objectsToDelete.length > 0;
  }
  const report = (event: DeployEvent) =>
    event.type === "object" ? options.printDeleted(event.object) : context.report(event);
  const timeout = options.timeoutMs > 0 ? abortAfter(context.clock, options.timeoutMs) : undefined;
  try {
    await removeOneOffContainers(cli, await listOneOffContainers(cli, target));
    await printKeptObjects(
      cli,
      await performRemoval({ ...context, report, signal: timeout?.signal }, request, options.graceSeconds),
    );
  } catch (error) {
    if (!timeout?.signal.aborted) throw error;
    throw new Error(
      `timed out waiting for the project ${target.name} to stop. To delete the rest, run the command again`,
    );
  } finally {
    timeout?.cancel();
  }
  return objectsToDelete.length > 0;
}

async function confirmVolumeDeletion({ env: { terminal } }: Cli, claimNames: string): Promise<boolean> {
  if (!terminal.inputIsTerminal) return false;
  await terminal.write(`Also delete the volumes and all their data (${claimNames})? (yes/no) `);
  for await (const line of readLines(terminal.input())) return line.trim() === "yes";
  return false;
}
