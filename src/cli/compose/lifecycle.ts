/** Helpers for the commands that stop, start and watch a project's services. */

import { isFinished, isStopped } from "../../apps/model/objects/stopped.ts";
import { hasCompleted } from "../../wherry_api/deploy/compose_settings.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import type { Cli } from "../cli.ts";
import { showNotices } from "../output/events.ts";
import type { Container, ServiceSelection } from "./containers.ts";
import { listObjects, type ProjectObject, type TargetProject, workloadKinds } from "./target.ts";
import { serviceNamesIn } from "./workload_fields.ts";

export const workloadNameOf = ({ pod }: Container) => pod.metadata.labels?.[composeServiceLabel];

export const reportStep = (cli: Cli, noun: string, name: string, step: string) => cli.warn(` ${noun} ${name} ${step}`);

/** Warns about unselected services that share a pod with a selected service, because the command affects them too. */
export async function warnAboutSharedPods(
  cli: Cli,
  { selected, selectedWorkloads, composeNameOf }: ServiceSelection,
): Promise<void> {
  for (const { name, object } of selectedWorkloads)
    for (const other of serviceNamesIn(object).filter((candidate) => !selected.has(candidate)))
      await showNotices(
        cli,
        noteOf`SharedPod: this also affects ${composeNameOf(other)}, because it runs in the pod of ${composeNameOf(name)}`,
      );
}

/** Whether none of the services is running or about to run. `containers` are the containers of those services. */
export async function haveAllExited(
  cli: Cli,
  target: TargetProject,
  services: ReadonlySet<string>,
  containers: readonly Container[],
): Promise<boolean> {
  if (containers.some(({ state }) => state !== "exited")) return false;
  const hasCompletedPod = ({ name }: ProjectObject) =>
    containers.some(
      (candidate) =>
        workloadNameOf(candidate) === name && !candidate.pod.metadata.deletionTimestamp && hasCompleted(candidate.pod),
    );
  return (await listObjects(cli, target, workloadKinds))
    .filter(({ object }) => serviceNamesIn(object).some((name) => services.has(name)))
    .every((workload) => isStopped(workload.object) || isFinished(workload.object) || hasCompletedPod(workload));
}
