/**
 * The checks that run before `wherry compose import` moves a project from Docker Compose to Wherry. Each check only
 * adds its results to `Findings`.
 */

import { imageOf } from "../../../apps/compose/pods/container.ts";
import { objectName } from "../../../apps/compose/project/names.ts";
import type { Project } from "../../../apps/compose/project/project.ts";
import { sizeQuantity } from "../../../apps/compose/syntax/units.ts";
import { explicitNameOrKey } from "../../../apps/compose/volumes/identity.ts";
import { listRecords } from "../../../apps/model/record/store.ts";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readList } from "../../../client/rest/object.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathProvisioner } from "../../../wherry_api/storage/local_path.ts";
import type { Cli } from "../../cli.ts";
import { inspectImage, localDockerHost } from "../../images/docker_hosts.ts";
import { readOutput } from "../../ssh.ts";
import { dockerName, environmentOf, serviceSpec } from "../canonical_form.ts";
import type { ComposeDeployment } from "../deployment.ts";
import { type DockerContainer, dockerContainers, dockerVolumes, runProgram } from "../docker_project.ts";
import { projectFiles } from "../files.ts";
import { DockerConfig, differencesOf } from "../import_settings.ts";
import type { TargetWithFiles } from "../target.ts";
import { describeDestination, type VolumeCopy } from "./copies.ts";

export interface LocalNodeInfo {
  readonly nodeName: string;
  readonly dataDir: string;
}

export interface SizedVolumeCopy extends VolumeCopy {
  readonly directory: string;
  readonly bytes: number;
}

export interface ImageTag {
  readonly imageId: string;
  readonly image: string;
}

export interface Findings {
  readonly problems: string[];
  /** Problems that the user can accept with --allow. */
  readonly hazards: { readonly id: string; readonly text: string }[];
  readonly notes: string[];
}

const updateFirstHint = 'Run "docker compose up -d" first, or undo the change';

/**
 * Lists the project's named volumes, including those that only disabled profiles use. If such a volume were not
 * imported, it would be empty when the user enables its profile later.
 */
export function namedVolumes(fullProject: Project) {
  return Object.entries(fullProject.volumes).map(([key, entry]) => ({
    volume: dockerName(fullProject, key, entry),
    to: { claim: objectName(explicitNameOrKey(entry, key)) },
    isExternal: Boolean(entry.external),
    size: fieldOf(entry, "driver_opts", "size"),
  }));
}

/**
 * Checks that each service's image name still refers to the image that its containers run. Otherwise the import would
 * start a newer image, which could migrate the data.
 *
 * Returns the tags that the caller must create. If a service has `build` and no image has the name that Wherry expects,
 * the image that its container runs gets that name.
 */
export async function checkImages(
  cli: Cli,
  project: Project,
  services: readonly string[],
  containers: readonly DockerContainer[],
  { problems }: Findings,
): Promise<ImageTag[]> {
  const tags = new Map<string, string>();
  for (const service of services) {
    const spec = serviceSpec(project, service);
    const image = imageOf({ project }, service, spec);
    const id = (await inspectImage(await localDockerHost(cli), image))?.Id;
    const ownContainers = containers.filter((item) => item.service === service);
    const mismatchedContainer = ownContainers.find(({ imageId }) => imageId !== id);
    if (id === undefined && ownContainers[0] !== undefined && spec.build !== undefined)
      tags.set(image, ownContainers[0].imageId);
    else if (mismatchedContainer !== undefined)
      problems.push(`${mismatchedContainer.name} runs another image than ${image} is now. ${updateFirstHint}`);
    else if (id === undefined) problems.push(`the image ${image} of ${service} is missing. Pull or build it first`);
  }
  return [...tags].map(([image, imageId]) => ({ image, imageId }));
}

/**
 * Compares each container's settings with the Compose files, because the container may have been started with different
 * variables, such as another password.
 */
export async function checkSettings(
  cli: Cli,
  project: Project,
  containers: readonly DockerContainer[],
  hasEarlierImport: boolean,
  { problems, hazards }: Findings,
) {
  const remedy = 'Export the variables that it was started with, use --env-file, or run "docker compose up -d" first';
  for (const container of containers) {
    const { name, service, variables, imageId } = container;
    const spec = serviceSpec(project, service);
    const fileVariables = Object.entries(await environmentOf(project, projectFiles(cli), spec));
    const text = await runProgram(
      cli,
      `inspect the image of ${name}`,
      "docker",
      "image",
      "inspect",
      "--format={{json .Config}}",
      imageId,
    )
      // The container's image may no longer exist. `checkImages` reports that, so fall back to the container's own
      // config.
      .catch(() => JSON.stringify(container.config));
    const imageConfig = DockerConfig.parse(JSON.parse(text) ?? {});
    // After an earlier import, ignore the restart policy, because an import sets it to "no" on the original containers.
    for (const { key, values } of differencesOf(project, spec, container, imageConfig))
      if (key !== "restart" || !hasEarlierImport)
        hazards.push({
          id: `changed:${objectName(service)}:${key}`,
          text: `${name} differs from the files in ${key}${values ? ` (it has ${values.running}, and the files give ${values.file})` : ""}. ${remedy}`,
        });
    const imageVariables = imageConfig.Env ?? [];
    const entries = fileVariables.flatMap(([key, value]) => (value === null ? [] : `${key}=${value}`));
    // Ignore variables that come from the image, and the proxy settings that the Docker CLI adds.
    const isIgnored = (item: string) =>
      !item.includes("=") || imageVariables.includes(item) || /^\w+_proxy=/i.test(item);
    const differing = [
      ...entries.filter((item) => !variables.includes(item)),
      ...variables.filter((item) => !entries.includes(item) && !isIgnored(item)),
    ].map((item) => item.split("=")[0]);
    if (differing.length > 0)
      problems.push(
        `${name} has other values than the files give for ${[...new Set(differing)].join(", ")}. ${remedy}`,
      );
  }
}

export async function checkNetworks(
  cli: Cli,
  project: Project,
  containers: readonly DockerContainer[],
  findings: Findings,
) {
  const { name } = project;
  const { notes, hazards } = findings;
  const networks = new Set(
    containers.flatMap((item) => item.networks).filter((item) => !/^(host|none|bridge)$/.test(item)),
  );
  for (const network of networks) {
    const entry = Object.entries(project.networks).find(
      ([key, item]) => dockerName(project, key, item) === network,
    )?.[1];
    const args = ["network", "inspect", "--format={{.Internal}}", "--", network];
    // The network of a stopped container may be gone.
    const isInternal =
      (await runProgram(cli, `inspect ${network}`, "docker", ...args).catch(() => "")).trim() === "true";
    if (isInternal && String(entry?.internal) !== "true")
      hazards.push({
        id: `changed:network:${network}`,
        text: `the network ${network} is internal, but not in the files, so its services could reach other hosts. Set internal: true`,
      });
    const otherContainers = (await dockerContainers(cli, `network=${network}`)).filter(
      (item) => item.isRunning && item.project !== name,
    );
    if (otherContainers.length > 0)
      notes.push(
        `${otherContainers.map((item) => item.name).join(", ")} on the network ${network} and the imported services will no longer reach each other by name`,
      );
  }
}

/**
 * Reports a hazard for each volume that another project also uses, because after the import the two projects would have
 * separate copies.
 */
export async function checkSharedVolumes(
  cli: Cli,
  target: TargetWithFiles,
  copies: readonly VolumeCopy[],
  findings: Findings,
) {
  const { api } = await cli.session();
  const records = (await listRecords(api)).filter(({ id }) => id.name !== target.name);
  for (const { volume } of copies) {
    const otherContainers = (await dockerContainers(cli, `volume=${volume}`)).filter(
      ({ project }) => project !== target.name,
    );
    const deploymentsUsingVolume = records.filter(({ services }) =>
      services.some(({ mounts }) =>
        mounts.some(({ identity }) => identity?.type === "volume" && identity.name === volume),
      ),
    );
    const users = new Set([
      ...otherContainers.map(({ project, name }) => project ?? name),
      ...deploymentsUsingVolume.map(({ id }) => id.name),
    ]);
    if (users.size > 0)
      findings.hazards.push({
        id: `data:volume:${volume}`,
        text: `the volume ${volume} is shared with ${[...users].join(", ")}, but ${target.name} would get a separate copy. To keep sharing the data, move it to a directory and use bind mounts`,
      });
  }
}

/** Disk space to leave free, so that the copies do not cause pod evictions or failed writes to the node's store. */
const reserveBytes = 512 * 2 ** 20;

export async function checkVolumes(
  cli: Cli,
  copies: readonly VolumeCopy[],
  ownContainers: readonly DockerContainer[],
  { dataDir }: LocalNodeInfo,
  { problems }: Findings,
): Promise<SizedVolumeCopy[]> {
  const volumes = await dockerVolumes(
    cli,
    copies.map(({ volume }) => volume),
  );
  const sizedCopies: SizedVolumeCopy[] = [];
  for (const copy of copies) {
    const volume = volumes.find(({ Name }) => Name === copy.volume);
    if (volume?.Driver !== "local" || volume.Options?.device) {
      problems.push(`the volume ${copy.volume} is not a plain local volume, so it cannot be copied`);
      continue;
    }
    const users = await dockerContainers(cli, `volume=${copy.volume}`);
    for (const { name } of users.filter(
      ({ id, isRunning }) => isRunning && !ownContainers.some((item) => item.id === id),
    ))
      problems.push(
        `${name} also uses the volume ${copy.volume}, and would not see the copy. Stop it first, or use a bind mount`,
      );
    // Ignore the exit code of du: it fails if a file disappears during the scan, but still prints the total.
    const duProcess = cli.env.commandRunner.start("du", ["--summarize", "--block-size=1", "--", volume.Mountpoint]);
    const output = await readOutput(
      { ...duProcess, exited: duProcess.exited.then(() => ({ code: 0, stderr: "" })) },
      "",
    );
    const { stderr } = await duProcess.exited;
    if (output === "" || stderr.includes("Permission denied"))
      problems.push(`cannot read ${volume.Mountpoint}. Run the command as root, on the host of this Docker daemon`);
    sizedCopies.push({ ...copy, directory: volume.Mountpoint, bytes: Number.parseInt(output, 10) || 0 });
  }
  if (problems.length > 0) return sizedCopies;
  // Sum the required space per file system. Claims are stored in the data directory, and copies of anonymous volumes
  // stay on Docker's file system.
  const spaceByMount = new Map<string, { bytes: number; free: number }>();
  for (const { to, directory, bytes: size } of sizedCopies) {
    const text = await runProgram(
      cli,
      "read the free space",
      "df",
      "--output=avail,target",
      "--block-size=1",
      "--",
      "claim" in to ? dataDir : directory,
    );
    const [, free = "0", mount = ""] = /^\s*(\d+) (.*)$/m.exec(text) ?? [];
    spaceByMount.set(mount, { bytes: (spaceByMount.get(mount)?.bytes ?? 0) + size, free: Number(free) });
  }
  for (const [mount, need] of spaceByMount)
    if (need.bytes + reserveBytes > need.free)
      problems.push(
        `the copies need ${formatBytes(need.bytes)} and a reserve on ${mount}, which has ${formatBytes(need.free)} free. Free some space first`,
      );
  return sizedCopies;
}

export async function checkClaims(
  cli: Cli,
  { target, converted }: ComposeDeployment,
  copies: readonly SizedVolumeCopy[],
  composeVolumes: ReturnType<typeof namedVolumes>,
  { problems }: Findings,
): Promise<AnyObject[]> {
  const { api } = await cli.session();
  const classes = await readList(api, storageClassKind, undefined);
  const isDefault = ({ metadata }: (typeof classes)[number]) =>
    metadata.annotations?.["storageclass.kubernetes.io/is-default-class"] === "true";
  const claims: AnyObject[] = [];
  for (const { to } of copies) {
    if (!("claim" in to)) continue;
    const { isExternal, size = "10g" } = composeVolumes.find((item) => item.to.claim === to.claim) ?? {};
    // Omit the project label on an external volume, so that `down -v` does not delete it.
    const labels = isExternal ? {} : { [composeProjectLabel]: converted.project };
    const claim = converted.objects.find(
      ({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === to.claim,
    ) ?? {
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { name: to.claim, labels },
      spec: {
        accessModes: ["ReadWriteOnce"],
        resources: { requests: { storage: sizeQuantity(String(size), to.claim) } },
      },
    };
    const className = fieldOf(claim, "spec", "storageClassName");
    const storageClass = classes.find((item) => (className ? item.metadata.name === className : isDefault(item)));
    if (storageClass?.provisioner !== localPathProvisioner)
      problems.push(
        `${describeDestination(to)} would not be a local directory, and only those can be filled. Make local-path the default StorageClass`,
      );
    if ((await findObject(api, resourcePath(persistentVolumeClaimKind, target.namespace, to.claim))) !== undefined)
      problems.push(
        `${describeDestination(to)} already exists in ${target.namespace}, and is never overwritten. Delete it first`,
      );
    claims.push(claim);
  }
  return claims;
}
