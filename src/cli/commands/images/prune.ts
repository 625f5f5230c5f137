import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import { readAnyList } from "../../../client/rest/object.ts";
import { readLines } from "../../../client/rest/watch.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { megabytes } from "../../../lib/byte_size.ts";
import { isRecord } from "../../../lib/record.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { type DockerHost, nodeDockerHosts } from "../../images/docker_hosts.ts";
import { DockerImage, unusedImages } from "../../images/unused.ts";
import { readOutput } from "../../ssh.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Remove unused images from the nodes. An image is removed only if no container uses it, no workload refers to it, and it can be pulled again from a registry",
    )
    .option("--to <server>", "Target server as USER@HOST; may be repeated (default: all nodes)", collect)
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText("after", "\nExample:\n  wherry images prune")
    .action(async ({ to, yes }) => {
      const names = await namedImages(cli);
      const found: { readonly engine: DockerHost; readonly images: readonly DockerImage[] }[] = [];
      for (const engine of await nodeDockerHosts(cli, to)) {
        const images = await unusedOn(engine, names);
        for (const { Size, RepoTags, RepoDigests } of images)
          await cli.print(`${engine.name}: ${RepoTags[0] ?? RepoDigests[0]}, ${megabytes(Size)} MB`);
        if (images.length > 0) found.push({ engine, images });
      }
      if (found.length === 0) return cli.print("No unused images found.");
      if (yes !== true && !(await agreed(cli))) return cli.print("Nothing was removed.");
      for (const { engine, images } of found) {
        // Each of its names: an Engine removes by its id only what has one.
        const references = images.flatMap(({ RepoTags, RepoDigests }) =>
          RepoTags.length > 0 ? RepoTags : RepoDigests,
        );
        await readOutput(engine.docker(["image", "rm", ...references]), `remove images from ${engine.name}`);
        await cli.print(`${engine.name}: removed ${images.length} ${images.length === 1 ? "image" : "images"}.`);
      }
    });
}

async function agreed({ env: { terminal } }: Cli): Promise<boolean> {
  if (!terminal.inputIsTerminal)
    throw new UsageError("cannot ask for confirmation because standard input is not a terminal: use --yes");
  await terminal.write("Remove them? (yes/no) ");
  for await (const answer of readLines(terminal.input())) return /^y(es)?$/i.test(answer.trim());
  return false;
}

async function unusedOn({ name, docker }: DockerHost, names: readonly string[]): Promise<DockerImage[]> {
  const ask = async (words: readonly string[]) =>
    (await readOutput(docker(words), `query Docker on ${name}`)).split("\n").filter((line) => line !== "");
  const images = [...new Set(await ask(["image", "ls", "--quiet", "--no-trunc"]))];
  const containers = await ask(["container", "ls", "--all", "--quiet", "--no-trunc"]);
  if (images.length === 0) return [];
  const ids =
    containers.length === 0 ? [] : await ask(["container", "inspect", "--format", "{{.Image}}", ...containers]);
  const inspected = z.array(DockerImage).parse(JSON.parse((await ask(["image", "inspect", ...images])).join("\n")));
  return unusedImages(inspected, { ids: new Set(ids), names });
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

/** Every image that a pod or workload refers to, anywhere in its spec. */
async function namedImages(cli: Cli): Promise<string[]> {
  const { api } = await cli.session();
  const lists = await Promise.all(workloadKinds.map((kind) => readAnyList(api, kind, undefined, {})));
  const names = new Set<string>();
  const visit = (value: unknown) => {
    if (Array.isArray(value)) for (const item of value) visit(item);
    else if (isRecord(value))
      for (const [key, inner] of Object.entries(value)) {
        if (key === "image" && typeof inner === "string") names.add(inner);
        else visit(inner);
      }
  };
  for (const { items } of lists) visit(items.map(({ spec }) => spec));
  return [...names];
}
