/** Has a node fill a new volume with a service's files. See "Filling a volume" in data/files/DESIGN.md. */
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { fieldOf } from "../../../lib/record.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { filesRequest } from "../../../wherry_api/storage/app_files_api.ts";
import {
  FillAnswer,
  type FillRequest,
  filledByAnnotation,
  type VolumeToFill,
} from "../../../wherry_api/storage/kept_files.ts";
import type { CheckedPlan } from "../../check/dry_run.ts";
import { visibleText } from "../../check/outside_data/advice.ts";
import { type Fill, mountsBacking } from "../../check/outside_data/fills.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { isKind, projectOf } from "../../model/objects/workloads.ts";
import { deleteAndWait } from "../workloads/deletion.ts";
import { patchWorkload } from "../workloads/run_steps.ts";

/**
 * A claim is not deleted while a pod names it, not even a finished one. A ReplicaSet that stayed would suggest that a
 * service has run with the next claim of that name.
 */
export async function deleteRunsOnOutdatedClaims(context: DeployContext, { observed, fills = [] }: CheckedPlan) {
  for (const { backing, source } of fills.filter(({ replacesClaim }) => replacesClaim))
    for (const run of observed.objects)
      if (isKind(run, "Job", "ReplicaSet") && projectOf(run) === projectOf(source) && mountsBacking(run, backing))
        await deleteAndWait(context, run);
}

/** Marks the claim, and has it created on the node with the files. */
async function prepareVolume(context: DeployContext, fill: Fill, release: number | undefined): Promise<VolumeToFill> {
  const { path, backing, node, source, isRequired } = fill;
  if (backing.type === "hostPath") return { path, isRequired, hostPath: backing.path };
  const claim = { kind: persistentVolumeClaimKind, namespace: source.namespace, name: backing.name };
  const live = await findObject(context.api, resourcePath(claim.kind, claim.namespace, claim.name));
  const uid = live?.metadata?.uid;
  if (uid === undefined) throw new Error(`it was not applied, because the volume ${claim.name} does not exist`);
  const placement = fieldOf(live, "spec", "volumeName") ? {} : { [volumeAnnotations.selectedNode]: node };
  const annotations = { ...placement, [filledByAnnotation]: String(release ?? "") };
  await patchWorkload(context, claim, { metadata: { annotations } });
  return { path, isRequired, claim: { name: claim.name, uid } };
}

/** `fills` are those of one service. Call this before it stops, so that its node keeps its container. */
export async function promiseFiles(
  context: DeployContext,
  fills: readonly [Fill, ...Fill[]],
  release: number | undefined,
): Promise<void> {
  const [{ service, node, source }] = fills;
  const app = { namespace: source.namespace ?? "", name: projectOf(source) ?? "" };
  const volumes: VolumeToFill[] = [];
  for (const fill of fills) volumes.push(await prepareVolume(context, fill, release));
  const body: FillRequest = { service, node, volumes };
  const request = { ...filesRequest("fill", { namespace: app.namespace, app: app.name }), body };
  const { refused } = FillAnswer.parse(await context.api.json(request));
  for (const { path, backing, isRequired } of fills) {
    if (backing.type !== "hostPath" || !refused.includes(path)) continue;
    const where = visibleText(path);
    const directory = `${visibleText(backing.path)} on the server ${node}`;
    if (isRequired)
      throw new Error(
        `it was not applied, because ${service} has data in ${where}, and the directory ${directory} is not empty. If an earlier deploy has failed, Wherry may have filled it then, and that copy lacks what ${service} has written since. To go on with the current data, move the directory's files elsewhere, and deploy again. To go on with the directory's files instead, first run: ${appCommand("files", app, "--dismiss", path)}`,
      );
    await context.report(
      noteOf`DirectoryNotFilled: the directory ${directory} is not empty, so ${service} starts with the files in it, and not with those that it had in ${where}. To copy those there when the app has started, run: ${appCommand("files", app, "--restore")}`,
    );
  }
}
