/** Loads verified archives into the nodes' Docker, for `push` and `images import`. */
import { z } from "zod";
import {
  type ArchiveContents,
  type ArchivedImage,
  ArchiveError,
  archivedImages,
  findUnpackFailure,
} from "../../lib/images/archive.ts";
import type { Cli } from "../cli.ts";
import { readOutput } from "../ssh.ts";
import { type DockerHost, inspectImage } from "./docker_hosts.ts";

const DockerInfo = z.object({
  ID: z.string(),
  Architecture: z.string(),
  DriverStatus: z.array(z.array(z.string())).nullish(),
});

export interface Daemon {
  readonly host: DockerHost;
  readonly id: string;
  readonly architecture: string;
  readonly usesContainerdStore: boolean;
}

export async function inspectDaemon(host: DockerHost): Promise<Daemon> {
  const text = await readOutput(host.docker(["info", "--format", "{{json .}}"]), `query Docker on ${host.name}`);
  const { ID, Architecture, DriverStatus } = DockerInfo.parse(JSON.parse(text));
  // Older Docker CLIs exit with 0 if the daemon is down.
  if (Architecture === "")
    throw new Error(`cannot query Docker on ${host.name}: it is not running, or access is denied`);
  const usesContainerdStore = JSON.stringify(DriverStatus ?? []).includes("io.containerd.snapshotter");
  return { host, id: ID, architecture: Architecture, usesContainerdStore };
}

export interface Destination extends Daemon {
  /** The images that this node loads from the archive. */
  readonly images: readonly ArchivedImage[];
}

/**
 * Returns the nodes to load the archive into, without changing any node. A node with the wrong CPU architecture is
 * skipped with a warning. Throws if the user named such a node with `--to`, or if no node would end up with the images.
 */
export async function destinationsOf(
  cli: Cli,
  contents: ArchiveContents,
  daemons: readonly Daemon[],
  isAlreadyOnSomeNode = false,
) {
  const destinations: Destination[] = [];
  const skipped: { readonly host: DockerHost; readonly problem: string }[] = [];
  for (const daemon of daemons)
    try {
      destinations.push({ ...daemon, images: archivedImages(contents, daemon.architecture) });
    } catch (error) {
      if (!(error instanceof ArchiveError)) throw error;
      if (error.reason !== "platform") throw new Error(`nothing was changed, because ${error.message}`);
      skipped.push({ host: daemon.host, problem: error.message });
    }
  const fatalMismatch = skipped.find(
    ({ host }) => host.isExplicit || (destinations.length === 0 && !isAlreadyOnSomeNode),
  );
  if (fatalMismatch)
    throw new Error(`nothing was changed, because ${fatalMismatch.host.name} cannot run it: ${fatalMismatch.problem}`);
  for (const { host, problem } of skipped) await cli.warn(`warning: skipping ${host.name}: ${problem}`);
  return destinations;
}

/**
 * Loads the archive into a node's Docker, and returns Docker's output. If Docker cannot unpack an image, restores the
 * previous tags and throws.
 */
export async function loadArchive(
  { host, images, usesContainerdStore }: Destination,
  archive: AsyncIterable<Uint8Array>,
  action: string,
): Promise<string> {
  const previousImageIds = new Map<string, string | undefined>();
  for (const name of usesContainerdStore ? images.flatMap(({ names }) => names) : [])
    previousImageIds.set(name, (await inspectImage(host, name))?.Id);
  const output = await readOutput(host.docker(["image", "load", "--quiet"], archive), action);
  const failure = findUnpackFailure(output);
  if (failure === undefined) return output;
  const notRestored: string[] = [];
  for (const [name, id] of previousImageIds) {
    const args = id === undefined ? ["image", "rm", "--", name] : ["image", "tag", "--", id, name];
    await readOutput(host.docker(args), action).catch(() => notRestored.push(name));
  }
  const tagStateText =
    notRestored.length === 0
      ? "The node's tags are as they were"
      : `These tags may now refer to an unusable image: ${notRestored.join(", ")}`;
  throw new Error(`cannot ${action}: ${failure.message}. ${tagStateText}`);
}
