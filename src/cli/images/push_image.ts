import { z } from "zod";
import { describeError } from "../../env/log.ts";
import { megabytes } from "../../lib/byte_size.ts";
import type { Cli } from "../cli.ts";
import { readOutput, waitForSuccess } from "../ssh.ts";
import { type DockerHost, localDockerHost } from "./docker_hosts.ts";
import { type Archive, commonLayers, readArchive, withoutFiles } from "./layers.ts";
import { withProgress } from "./progress.ts";

const Inspected = z.array(
  z.object({ Id: z.string(), Architecture: z.string(), RootFS: z.object({ Layers: z.array(z.string()).nullish() }) }),
);

export interface PushResult {
  readonly id: string;
  readonly isNew: boolean;
}

/** Copies an image from the local Docker to the nodes. `isNew` is true if any node did not have this image ID. */
export async function pushImage(cli: Cli, image: string, engines: readonly DockerHost[]): Promise<PushResult> {
  const here = localDockerHost(cli, "this host");
  const [found] = await inspect(here, [image]).catch((error: unknown) => {
    if (/no such image/i.test(describeError(error))) return [];
    throw error;
  });
  if (found === undefined)
    throw new Error(`image ${image} not found in the local Docker: list the available images with docker image ls`);
  const save = () => here.docker(["image", "save", image]).output;
  let archive: Archive | undefined;
  let isNew = false;
  for (const engine of engines) {
    const listed = await readOutput(
      engine.docker(["image", "ls", "--quiet", "--no-trunc"]),
      `list the images on ${engine.name}`,
    );
    const there = await inspect(engine, [...new Set(listed.split("\n").filter((id) => id !== ""))]);
    isNew ||= !there.some(({ Id }) => Id === found.Id);
    const wanted = found.RootFS.Layers ?? [];
    const layers = there.map(({ RootFS }) => RootFS.Layers ?? []);
    // Read once before it is sent: only its end says which file is which layer.
    archive ??= await readArchive(save());
    await send(cli, engine, { image, archive, common: commonLayers(wanted, layers), save });
  }
  return { id: found.Id, isNew };
}

async function inspect({ name, docker }: DockerHost, images: readonly string[]) {
  if (images.length === 0) return [];
  const text = await readOutput(
    docker(["image", "inspect", ...images]),
    `inspect ${images.length === 1 ? images[0] : "the images"} on ${name}`,
  );
  return Inspected.parse(JSON.parse(text));
}

interface Sending {
  readonly image: string;
  readonly archive: Archive;
  /** Layers that the node has, from the lowest on. */
  readonly common: number;
  save(): AsyncIterable<Uint8Array>;
}

async function usesContainerdStore({ name, docker }: DockerHost): Promise<boolean> {
  const status = await readOutput(docker(["info", "--format", "{{json .DriverStatus}}"]), `query Docker on ${name}`);
  return status.includes("io.containerd.snapshotter");
}

/**
 * The containerd image store keeps layers by their compressed digest. If it has the same content compressed
 * differently, an image without those layers runs but cannot be saved for another node. Then every layer is sent.
 */
async function send(cli: Cli, engine: DockerHost, sending: Sending): Promise<void> {
  const { image, archive } = sending;
  const { layers } = archive;
  const startMs = cli.env.clock.monotonicMs();
  let { common } = sending;
  const mustVerify = common > 0 && (await usesContainerdStore(engine));
  // Archives of Docker 24 and older do not name layers by digest, so that store cannot match them.
  if (mustVerify && !layers.every((layer) => layer.startsWith("blobs/"))) common = 0;
  let bytes = await load(cli, engine, { ...sending, common });
  if (mustVerify && common > 0) {
    const saved = await engine.savedPaths(image).catch((): readonly string[] => []);
    if (!layers.every((layer) => saved.includes(layer))) {
      common = 0;
      bytes += await load(cli, engine, { ...sending, common });
    }
  }
  const seconds = ((cli.env.clock.monotonicMs() - startMs) / 1000).toFixed(1);
  await cli.print(
    `${image} is on ${engine.name}: ${layers.length - common} of ${layers.length} layers sent, ${megabytes(bytes)} MB in ${seconds} s`,
  );
}

/** Resolves to the number of bytes sent. */
async function load(
  cli: Cli,
  { name, docker }: DockerHost,
  { image, archive, common, save }: Sending,
): Promise<number> {
  const { layers, sizes } = archive;
  // An image can contain a layer twice. It is omitted only if the node has every occurrence.
  const omitted = new Set(layers.slice(0, common).filter((layer) => !layers.slice(common).includes(layer)));
  const total = [...sizes].reduce((sum, [path, size]) => (omitted.has(path) ? sum : sum + size), 0);
  const loading = docker(["image", "load", "--quiet"], withProgress(cli, name, total, withoutFiles(save(), omitted)));
  await readOutput({ output: loading.output, ended: Promise.resolve({ code: 0, errors: "" }) }, "");
  await waitForSuccess(loading, `push ${image} to ${name}`);
  return total;
}
