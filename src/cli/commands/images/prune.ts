import { Command } from "@commander-js/extra-typings";
import { listRecentReleaseImages } from "../../../apps/model/releases/ledger.ts";
import { readAnyList, readList } from "../../../client/rest/object.ts";
import { readLines } from "../../../client/rest/watch.ts";
import { describeError } from "../../../env/log.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { formatMegabytes } from "../../../lib/byte_size.ts";
import { isRecord } from "../../../lib/record.ts";
import { exactImagesOf, exactNameOf, isExactName } from "../../../wherry_api/deploy/exact_images.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { type DockerHost, inspectImage, nodeDockerHosts } from "../../images/docker_hosts.ts";
import { listNodeImages } from "../../images/node_api.ts";
import { type NodeImage, unusedImages } from "../../images/unused.ts";
import { readOutput } from "../../ssh.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Remove unused images from the nodes. An image is removed only if no container uses it, no workload or recent release refers to it, and Wherry pulled it from a registry under each of its tags",
    )
    .option("--to <server>", "Target server as USER@HOST; may be repeated (default: all nodes)", collect)
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText("after", "\nExample:\n  wherry images prune")
    .action(async ({ to, yes }) => {
      const referencedNames = await referencedImages(cli);
      const unusedByHost: { readonly host: DockerHost; readonly ids: ReadonlySet<string> }[] = [];
      let hasFailed = false;
      for (const host of await nodeDockerHosts(cli, to))
        try {
          const images = await findUnusedImages(cli, host, referencedNames);
          for (const image of images)
            await cli.print(
              `${host.name}: ${image.names.find((name) => !isExactName(name)) ?? image.id}, ${formatMegabytes(image.sizeBytes)} MB`,
            );
          if (images.length > 0) unusedByHost.push({ host, ids: new Set(images.map(({ id }) => id)) });
        } catch (error) {
          hasFailed = true;
          await cli.warn(`error: all images on ${host.name} are kept: ${describeError(error)}`);
        }
      if (unusedByHost.length === 0 && !hasFailed) return cli.print("No unused images found.");
      if (unusedByHost.length > 0 && yes !== true && !(await askForConfirmation(cli)))
        return cli.print("Nothing was removed.");
      for (const { host, ids } of unusedByHost) {
        // Check again which images are unused, because tags and workloads may have changed while the prompt was open.
        const images = (await findUnusedImages(cli, host, await referencedImages(cli))).filter(({ id }) => ids.has(id));
        let count = 0;
        for (const image of images) if (await remove(host, image)) count++;
        await cli.print(`${host.name}: removed ${count} ${count === 1 ? "image" : "images"}.`);
      }
      if (hasFailed) throw new ExitError(1);
    });
}

/**
 * Removes an image by removing its tags. If the image has gained a tag since it was listed, this function keeps the
 * image and returns false.
 */
async function remove(host: DockerHost, { id, names }: NodeImage): Promise<boolean> {
  const tags = (await inspectImage(host, id))?.RepoTags.filter((tag) => !tag.includes("@"));
  if (tags === undefined || tags.some((tag) => !names.includes(tag))) return false;
  const references = tags.length > 0 ? tags : [id];
  await readOutput(host.docker(["image", "rm", "--", ...references]), `remove ${references[0]} from ${host.name}`);
  return true;
}

async function askForConfirmation({ env: { terminal } }: Cli): Promise<boolean> {
  if (!terminal.inputIsTerminal)
    throw new UsageError("cannot ask for confirmation because standard input is not a terminal: use --yes");
  await terminal.write("Remove them? (yes/no) ");
  for await (const answer of readLines(terminal.input())) return /^y(es)?$/i.test(answer.trim());
  return false;
}

/** Returns the name of the Node at an SSH target. Used if the host did not report its node name. */
async function nodeNameOfSshTarget(cli: Cli, target: string): Promise<string> {
  const nodes = await readList((await cli.session()).api, nodeKind, undefined);
  const hostName = target.slice(target.lastIndexOf("@") + 1);
  const node = nodes.find(
    ({ metadata, status }) =>
      nodes.length === 1 || metadata.name === hostName || status.addresses?.some(({ address }) => address === hostName),
  );
  if (node !== undefined) return node.metadata.name;
  throw new Error("it is not known which node this host is. Use the node's address, or run wherry images prune on it");
}

async function findUnusedImages(cli: Cli, host: DockerHost, referencedNames: readonly string[]): Promise<NodeImage[]> {
  const { name, docker } = host;
  const images = await listNodeImages(cli, host.nodeName ?? (await nodeNameOfSshTarget(cli, name)));
  const dockerOutputLines = async (args: readonly string[]) =>
    (await readOutput(docker(args), `query Docker on ${name}`)).split("\n").filter((line) => line !== "");
  const containers = await dockerOutputLines(["container", "ls", "--all", "--quiet", "--no-trunc"]);
  const usedIds = new Set(
    containers.length === 0
      ? []
      : await dockerOutputLines(["container", "inspect", "--format", "{{.Image}}", ...containers]),
  );
  for (const reference of referencedNames.filter((imageName) => imageName.includes("sha256:")))
    usedIds.add((await inspectImage(host, reference))?.Id ?? reference);
  return unusedImages(images, { ids: usedIds, names: referencedNames });
}

const workloadKinds = [
  podKind,
  deploymentKind,
  replicaSetKind,
  statefulSetKind,
  daemonSetKind,
  jobKind,
  cronJobKind,
] as const;

/**
 * Returns the images that any pod or workload spec refers to, plus the images of recent app releases, which a rollback
 * may need.
 */
async function referencedImages(cli: Cli): Promise<string[]> {
  const { api } = await cli.session();
  const lists = await Promise.all(workloadKinds.map((kind) => readAnyList(api, kind, undefined, {})));
  const names = new Set(await listRecentReleaseImages(api));
  const visit = (value: unknown) => {
    if (Array.isArray(value)) for (const item of value) visit(item);
    else if (isRecord(value))
      for (const [key, inner] of Object.entries(value)) {
        if ((key === "image" || key === "reference") && typeof inner === "string") names.add(inner);
        else visit(inner);
      }
  };
  for (const { items } of lists) visit(items.map(({ spec }) => spec));
  return [...names, ...lists.flatMap(({ items }) => items.flatMap(exactImagesOf).map(exactNameOf))];
}
