import { z } from "zod";
import { megabytes } from "../../lib/byte_size.ts";
import { type ArchiveContents, scanArchive, verifiedArchive } from "../../lib/images/archive.ts";
import { contentDigestOf, ImageInspection } from "../../lib/images/inspection.ts";
import { canRun } from "../../lib/images/platform.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { readOutput, waitForSuccess } from "../ssh.ts";
import { type DockerHost, inspectImage, shellDockerHost } from "./docker_hosts.ts";
import { commonLayers } from "./layers.ts";
import { type Daemon, type Destination, describeDaemon, destinationsOf, loadArchive } from "./load_archive.ts";
import { withProgress } from "./progress.ts";
import { sameImage } from "./references.ts";

export interface PushResult {
  /** True if the push changed which image the tag refers to on at least one node. */
  readonly isNew: boolean;
}

/** Copies one tag from the local Docker daemon to the nodes. */
export async function pushImage(cli: Cli, name: string, hosts: readonly DockerHost[]): Promise<PushResult> {
  const localDocker = shellDockerHost(cli);
  const found = await inspectImage(localDocker, name);
  if (found === undefined)
    throw new Error(`image ${name} not found in the local Docker: list the available images with docker image ls`);
  // For a name without a tag, docker save would write every tag of the repository.
  const image = found.RepoTags.find((tag) => sameImage(tag, name)) ?? (found.Id.includes(name) ? found.Id : undefined);
  if (image === undefined)
    throw new UsageError(
      `cannot push ${name}, because a node cannot load an image by its digest. Push one of its tags`,
    );
  const source = await describeDaemon(localDocker);
  const platform = { os: found.Os ?? "", architecture: found.Architecture ?? "" };
  const daemons: Daemon[] = [];
  const before = new Map<DockerHost, ImageInspection | undefined>();
  for (const host of hosts) {
    const daemon = await describeDaemon(host);
    before.set(host, await inspectImage(host, image));
    // Compare the image IDs too, because cloned hosts can have the same daemon ID.
    const isSource = daemon.id === source.id && before.get(host)?.Id === found.Id;
    if (isSource && canRun(daemon.architecture, platform))
      await cli.print(`${image} is on ${host.name}: nothing to send`);
    else daemons.push(daemon);
  }
  if (daemons.length === 0) return { isNew: false };
  async function* save(): AsyncGenerator<Uint8Array> {
    const saving = localDocker.docker(["image", "save", image ?? name]);
    yield* saving.output;
    await waitForSuccess(saving, `save ${name}`);
  }
  // Scan the archive before sending it, because the manifest that identifies the layers comes last.
  const contents = await scanArchive(save());
  let isNew = false;
  for (const destination of await destinationsOf(cli, contents, daemons, daemons.length < hosts.length)) {
    await send(cli, destination, { image, contents, save });
    const [earlier, now] = [before.get(destination.host), await inspectImage(destination.host, image)];
    isNew ||= earlier === undefined || now === undefined || !haveSameContent(earlier, now);
  }
  return { isNew };
}

export const haveSameContent = (a: ImageInspection, b: ImageInspection): boolean =>
  (contentDigestOf(a) ?? a.Id) === (contentDigestOf(b) ?? b.Id);

/** The layers of each of the daemon's images. */
async function presentLayers({ name, docker }: DockerHost): Promise<(readonly string[])[]> {
  const listed = await readOutput(docker(["image", "ls", "--quiet", "--no-trunc"]), `list the images on ${name}`);
  const ids = [...new Set(listed.split("\n").filter((id) => id !== ""))];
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
 * Sends an image to a node, without the layers that the node already has.
 * The containerd image store may have such a layer in a different compression. The loaded image then runs, but cannot
 * be saved and copied to another node. In that case, it is sent again with all layers.
 */
async function send(cli: Cli, destination: Destination, { image, contents, save }: Transfer): Promise<void> {
  const { host, architecture, usesContainerdStore } = destination;
  const { layers = [], diffIds = [] } = destination.images[0] ?? {};
  const startMs = cli.env.clock.monotonicMs();
  let bytes = 0;
  const load = async (common: number) => {
    // Omit the base layers that the node already has, unless the same layer occurs again higher up in the image.
    const needed = layers.slice(common).flatMap((layer) => [layer, contents.links.get(layer)]);
    const omitted = new Set(layers.slice(0, common).filter((layer) => !needed.includes(layer)));
    const total = [...contents.sizes].reduce((sum, [path, size]) => (omitted.has(path) ? sum : sum + size), 0);
    const archive = withProgress(cli, host.name, total, verifiedArchive(save(), { architecture, omitted }));
    await loadArchive(destination, archive, `push ${image} to ${host.name}`);
    bytes += total;
  };
  const loadsCompletely = async (common: number) => {
    await load(common);
    const saved = await host.savedPaths(image);
    return layers.every((layer) => saved.includes(layer));
  };
  let common = commonLayers(diffIds, await presentLayers(host));
  if (!usesContainerdStore || common === 0) await load(common);
  // Archives from Docker 24 and older do not name layers by digest, so the containerd store cannot match them.
  else if (
    !layers.every((layer) => layer.startsWith("blobs/")) ||
    !(await loadsCompletely(common).catch(() => false))
  ) {
    common = 0;
    await load(common);
  }
  const seconds = ((cli.env.clock.monotonicMs() - startMs) / 1000).toFixed(1);
  await cli.print(
    `${image} is on ${host.name}: ${layers.length - common} of ${layers.length} layers sent, ${megabytes(bytes)} MB in ${seconds} s`,
  );
}
