/**
 * Creates the target volumes of `wherry compose import` on this node, and copies the data of the Docker volumes into
 * them.
 */

import { objectName } from "../../../apps/compose/project/names.ts";
import { removeAndWait } from "../../../apps/model/api/objects.ts";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readList, readObject } from "../../../client/rest/object.ts";
import { clusterLabel, recordImageVolume } from "../../../data/volumes/move/image_volume.ts";
import { nameSuffix } from "../../../env/random.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { fieldOf } from "../../../lib/record.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathLocation } from "../../../wherry_api/storage/local_path.ts";
import type { Cli } from "../../cli.ts";
import { waitForObject } from "../../client/wait_for_object.ts";
import { deleteObject } from "../../objects/delete.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";
import { dockerVolumes, runProgram } from "../docker_project.ts";
import { reportStep } from "../lifecycle.ts";
import { composeContext } from "../progress.ts";
import { performRemoval } from "../take_down.ts";
import { listObjects, projectSelector, type TargetProject } from "../target.ts";
import type { LocalNodeInfo, SizedVolumeCopy } from "./checks.ts";
import type { ImportPlan } from "./plan.ts";

const bindTimeoutMs = 60_000;

export interface EmptyVolume {
  readonly plannedCopy: SizedVolumeCopy;
  readonly directory: string;
  /** The name of the new Docker volume. Set only for a path that the image declares as a VOLUME. */
  readonly dockerVolume?: string;
}

/** Creates the empty volumes. This runs before the containers are stopped, to shorten the downtime. */
export async function createVolumes(
  cli: Cli,
  plan: ImportPlan,
  { nodeName, dataDir }: LocalNodeInfo,
): Promise<EmptyVolume[]> {
  const { api } = await cli.session();
  const { clock, random, disk } = cli.env;
  const { namespace, name } = plan.deployment.target;
  for (const claim of plan.claims) {
    // Set the scheduler's annotation, so that the node provisions the volume without a pod.
    const annotations = { ...claim.metadata?.annotations, [volumeAnnotations.selectedNode]: nodeName };
    const body = { ...claim, metadata: { ...claim.metadata, annotations } };
    await api.json({ method: "POST", path: resourcePath(persistentVolumeClaimKind, namespace), body });
  }
  const awaitBound = async (claimName: string) => {
    let volumeName = "";
    const isBound = await waitForObject(
      cli,
      { kind: persistentVolumeClaimKind, namespace, name: claimName },
      bindTimeoutMs,
      (found) => {
        volumeName = String(fieldOf(found, "spec", "volumeName"));
        return fieldOf(found, "status", "phase") === "Bound";
      },
    );
    if (!isBound)
      throw new Error(
        `the node did not create a volume for the claim ${claimName}. For details, run: wherry events -n ${namespace}`,
      );
    return readObject(api, persistentVolumeKind, undefined, volumeName);
  };
  const { client } = await connectVolumeCluster(cli);
  // An "image volume" stores a path that the image declares as a VOLUME. Each replica has its own set of image volumes,
  // and the ID of that set is called a "slot". A slot starts with a timestamp, so that newer slots sort after older
  // slots.
  const slotPrefix = Math.floor(clock.now()).toString(36);
  const created: EmptyVolume[] = [];
  for (const plannedCopy of plan.copies) {
    const { to } = plannedCopy;
    if ("claim" in to) {
      const location = localPathLocation(await awaitBound(to.claim));
      if (location?.nodeName !== nodeName)
        throw new Error(`the claim ${to.claim} was bound to a volume that is not a new directory of this node`);
      created.push({ plannedCopy, directory: location.path });
      continue;
    }
    const id = nameSuffix(random, 12);
    const project = objectName(name);
    const dockerVolume = `wherry_${namespace}_${project}_${to.workload}_${id}`;
    const clusterUid = new TextDecoder().decode(await disk.readFile(`${dataDir}/cluster-uid`)).trim();
    await runProgram(
      cli,
      `create a volume for ${to.workload}`,
      "docker",
      "volume",
      "create",
      `--label=${clusterLabel}=${clusterUid}`,
      dockerVolume,
    );
    const directory = (await dockerVolumes(cli, [dockerVolume]))[0]?.Mountpoint;
    if (directory === undefined) throw new Error(`the Docker volume ${dockerVolume} has disappeared`);
    const slot = `${slotPrefix}-${String(to.replica).padStart(5, "0")}`;
    const record = { namespace, project, service: to.workload, slot, path: to.path, node: nodeName, dockerVolume };
    await awaitBound(await recordImageVolume(client, record, { id, hostPath: directory }));
    created.push({ plannedCopy, directory, dockerVolume });
  }
  return created;
}

/**
 * Copies the data into the new volume. Preserves owners, modes, times, links, sparse files and extended attributes, and
 * does not follow symbolic links.
 */
export async function fillVolume(cli: Cli, { plannedCopy, directory }: EmptyVolume): Promise<void> {
  if ((await runProgram(cli, `list ${directory}`, "ls", "-A", "--", directory)) !== "")
    throw new Error(`the new volume ${directory} is not empty, so it is not overwritten`);
  // With --archive alone, cp does not report an extended attribute that it fails to copy.
  const options = ["--archive", "--preserve=xattr", "--reflink=auto", "--no-target-directory"];
  await runProgram(
    cli,
    `copy the volume ${plannedCopy.volume}`,
    "cp",
    ...options,
    "--",
    plannedCopy.directory,
    directory,
  );
  await runProgram(cli, `write the copy of ${plannedCopy.volume} to disk`, "sync", "--file-system", "--", directory);
}

/**
 * Lists the existing PVCs that the import created: those in `claimNames`, and every PVC with the project's label. All
 * labelled PVCs come from the import, because the project did not exist in Wherry before.
 */
export async function importedClaims(
  cli: Cli,
  target: TargetProject,
  claimNames: readonly string[],
): Promise<string[]> {
  const labelledClaims = await listObjects(cli, target, [persistentVolumeClaimKind]);
  const allClaims = await readList((await cli.session()).api, persistentVolumeClaimKind, target.namespace);
  return allClaims
    .map(({ metadata }) => metadata.name)
    .filter((name) => claimNames.includes(name) || labelledClaims.some((claim) => claim.name === name));
}

/** Moves the import's volumes to the trash. */
export async function discardVolumes(cli: Cli, target: TargetProject, claimNames: readonly string[]): Promise<void> {
  const { namespace } = target;
  const { api } = await cli.session();
  const context = await composeContext(cli);
  await performRemoval(context, { namespace, project: target.name, volumes: true });
  // `performRemoval` skips volumes that the Compose file marks as `external`. Delete their PVCs here, because these
  // PVCs hold only the copies that this import made.
  for (const name of await importedClaims(cli, target, claimNames)) {
    await removeAndWait(context, { kind: persistentVolumeClaimKind, namespace, name });
    await reportStep(cli, "Volume", name, "Removed");
  }
  // Delete the project's image volumes (for paths that an image declares as VOLUME) if they were never bound to a PVC.
  // These volumes are empty. If they remained, the node would mount them instead of the volumes that a later import
  // fills.
  for (const volume of await readList(api, persistentVolumeKind, undefined, {
    labelSelector: projectSelector(target.name),
  })) {
    if (imageVolumeOf(volume)?.namespace !== namespace || volume.spec.claimRef?.uid) continue;
    const volumeRef = { kind: persistentVolumeKind, namespace: undefined, name: volume.metadata.name };
    // A grace period of -1 means the default.
    await deleteObject(cli, volumeRef, { grace: -1, cascade: "background", dryRun: "none" });
  }
}
