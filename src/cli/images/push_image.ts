import { z } from "zod";
import { formatMegabytes } from "../../lib/byte_size.ts";
import { type ArchiveContents, copyAndVerifyArchive, scanArchive } from "../../lib/images/archive.ts";
import { contentDigestOf, ImageInspection } from "../../lib/images/inspection.ts";
import { countCommonLayers } from "../../lib/images/layers.ts";
import { canRunImage } from "../../lib/images/platform.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { readOutput, waitForSuccess } from "../ssh.ts";
import { type DockerHost, inspectImage, shellDockerHost } from "./docker_hosts.ts";
import { type Daemon, type Destination, destinationsOf, inspectDaemon, loadArchive } from "./load_archive.ts";
import { withProgress } from "./progress.ts";
import { isSameImage } from "./references.ts";

export interface PushResult {
  /** True if the push changed which image the tag refers to on at least one node. */
  readonly hasImageChanged: boolean;
}

/** Copies one tag from the local Docker daemon to the nodes. */
export async function pushImage(cli: Cli, name: string, hosts: readonly DockerHost[]): Promise<PushResult> {
  const localDocker = shellDockerHost(cli);
  const localImage = await inspectImage(localDocker, name);
  if (localImage === undefined)
    throw new Error(`image ${name} not found in the local Docker: list the available images with docker image ls`);
  // Resolve the name to a full tag or an image ID. Given a name without a tag, `docker save` would export every tag of
  // the repository.
  const image =
    localImage.RepoTags.find((tag) => isSameImage(tag, name)) ??
    (localImage.Id.includes(name) ? localImage.Id : undefined);
  if (image === undefined)
    throw new UsageError(
      `cannot push ${name}, because a node cannot load an image by its digest. Push one of its tags`,
    );
  const localDaemon = await inspectDaemon(localDocker);
  const platform = { os: localImage.Os ?? "", architecture: localImage.Architecture ?? "" };
  const daemonsToUpdate: Daemon[] = [];
  const imagesBeforePush = new Map<DockerHost, ImageInspection | undefined>();
  for (const host of hosts) {
    const daemon = await inspectDaemon(host);
    imagesBeforePush.set(host, await inspectImage(host, image));
    // If the node uses the local Docker daemon, there is nothing to send. The daemon ID alone does not prove that,
    // because cloned hosts can share it, so compare the image IDs too.
    const isLocalDaemon = daemon.id === localDaemon.id && imagesBeforePush.get(host)?.Id === localImage.Id;
    if (isLocalDaemon && canRunImage(daemon.architecture, platform))
      await cli.print(`${image} is on ${host.name}: nothing to send`);
    else daemonsToUpdate.push(daemon);
  }
  if (daemonsToUpdate.length === 0) return { hasImageChanged: false };
  async function* save(): AsyncGenerator<Uint8Array> {
    const saveProcess = localDocker.docker(["image", "save", image ?? name]);
    yield* saveProcess.output;
    await waitForSuccess(saveProcess, `save ${name}`);
  }
  // Read the whole archive once before sending it. The manifest is needed to decide which layers to omit, and `docker
  // save` writes it at the end of the archive.
  const contents = await scanArchive(save());
  let hasImageChanged = false;
  for (const destination of await destinationsOf(
    cli,
    contents,
    daemonsToUpdate,
    daemonsToUpdate.length < hosts.length,
  )) {
    await send(cli, destination, { image, contents, save });
    const imageBefore = imagesBeforePush.get(destination.host);
    const imageAfter = await inspectImage(destination.host, image);
    hasImageChanged ||=
      imageBefore === undefined || imageAfter === undefined || !haveSameContent(imageBefore, imageAfter);
  }
  return { hasImageChanged };
}

export const haveSameContent = (a: ImageInspection, b: ImageInspection): boolean =>
  (contentDigestOf(a) ?? a.Id) === (contentDigestOf(b) ?? b.Id);

/** The layers of each of the daemon's images. */
async function presentLayers({ name, docker }: DockerHost): Promise<(readonly string[])[]> {
  const listing = await readOutput(docker(["image", "ls", "--quiet", "--no-trunc"]), `list the images on ${name}`);
  const ids = [...new Set(listing.split("\n").filter((id) => id !== ""))];
  if (ids.length === 0) return [];
  const text = await readOutput(docker(["image", "inspect", ...ids]), `inspect the images on ${name}`);
  const images = z.array(ImageInspection).parse(JSON.parse(text));
  return images.map(({ RootFS }) => RootFS?.Layers ?? []);
}

interface Transfer {
  readonly image: string;
  readonly contents: ArchiveContents;
  save(): AsyncIterable<Uint8Array>;
}

/**
 * Sends an image to a node, omitting the layers that the node already has.
 *
 * Omitting layers can go wrong with the containerd image store, if the node's copy of a layer is compressed differently
 * from the local one. The loaded image then runs, but the node cannot export it to other nodes with `docker save`. This
 * function detects that case, and sends the image again with all layers.
 */
async function send(cli: Cli, destination: Destination, { image, contents, save }: Transfer): Promise<void> {
  const { host, architecture, usesContainerdStore } = destination;
  const { layers = [], diffIds = [] } = destination.images[0] ?? {};
  const startMs = cli.env.clock.monotonicMs();
  let bytes = 0;
  const load = async (commonLayerCount: number) => {
    // Omit the base layers that the node already has, unless the same layer occurs again higher up in the image.
    const neededPaths = layers.slice(commonLayerCount).flatMap((layer) => [layer, contents.links.get(layer)]);
    const omittedLayers = new Set(layers.slice(0, commonLayerCount).filter((layer) => !neededPaths.includes(layer)));
    const total = [...contents.sizes].reduce((sum, [path, size]) => (omittedLayers.has(path) ? sum : sum + size), 0);
    const archive = withProgress(cli, host.name, total, copyAndVerifyArchive(save(), { architecture, omittedLayers }));
    await loadArchive(destination, archive, `push ${image} to ${host.name}`);
    bytes += total;
  };
  const loadAndVerify = async (commonLayerCount: number) => {
    await load(commonLayerCount);
    const archivePaths = await host.listArchivePaths(image);
    return layers.every((layer) => archivePaths.includes(layer));
  };
  let commonLayerCount = countCommonLayers(diffIds, await presentLayers(host));
  if (!usesContainerdStore || commonLayerCount === 0) await load(commonLayerCount);
  // Send all layers if the partial load fails verification, or if the archive is from Docker 24 or older. Such an old
  // archive does not name its layers by digest (under blobs/), so the containerd store cannot match them to its own
  // layers.
  else if (
    !layers.every((layer) => layer.startsWith("blobs/")) ||
    !(await loadAndVerify(commonLayerCount).catch(() => false))
  ) {
    commonLayerCount = 0;
    await load(commonLayerCount);
  }
  const seconds = ((cli.env.clock.monotonicMs() - startMs) / 1000).toFixed(1);
  await cli.print(
    `${image} is on ${host.name}: ${layers.length - commonLayerCount} of ${layers.length} layers sent, ${formatMegabytes(bytes)} MB in ${seconds} s`,
  );
}
