import { Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { dockerDuration } from "../../compose/container_rows.ts";
import { type Container, findServices, listContainers, specOf } from "../../compose/containers.ts";
import { dockerHostsIfAllReachable, localImageId } from "../../compose/node_images.ts";
import { composeCommand } from "../../compose/project_flags.ts";
import { findTarget } from "../../compose/target.ts";
import { inspectImage } from "../../images/docker_hosts.ts";
import { alignTabs } from "../../output/tab_writer.ts";

export function define(cli: Cli) {
  return composeCommand("List the images that the containers run. Sizes and dates need access to the nodes' Docker")
    .argument("[service...]", "Services to list (default: all)")
    .addOption(new Option("--format <format>", "Output format").choices(["table", "json"]).default("table"))
    .option("-q, --quiet", "Print only the image IDs")
    .addHelpText("after", "\nExample:\n  wherry compose images")
    .action(async (serviceArguments, flags) => {
      const target = await findTarget(cli, flags);
      const { selected } = await findServices(cli, target, serviceArguments);
      const containers = (await listContainers(cli, target)).filter(
        (candidate) => selected.has(candidate.name) && candidate.imageId,
      );
      const withoutDigestPrefix = (id: string) => id.replace(/^.*sha256:/, "");
      const needsDocker = containers.some(({ imageId }) => !flags.quiet || imageId.includes("@"));
      const hosts = needsDocker ? await dockerHostsIfAllReachable(cli) : [];
      const findHostAndImageId = async (container: Container) => {
        const host = hosts.find(({ name }) => name === container.pod.spec.nodeName);
        return { host, imageId: (host && (await localImageId(host, container))) ?? container.imageId };
      };
      if (flags.quiet) {
        const ids = new Set<string>();
        for (const container of containers) ids.add(withoutDigestPrefix((await findHostAndImageId(container)).imageId));
        for (const id of ids) await cli.print(id);
        return;
      }
      const rows = [];
      for (const container of containers) {
        const { pod } = container;
        const { host, imageId } = await findHostAndImageId(container);
        const image = host && (await inspectImage(host, imageId));
        const [, Repository = "", tag, digest] =
          /^(.*?)(?::([^:/@]+))?(@.*)?$/.exec(specOf(container)?.image ?? "") ?? [];
        rows.push({
          ID: imageId,
          ContainerName: pod.metadata.name,
          Repository,
          Tag: tag ?? (digest ? "" : "latest"),
          Platform: image?.Os ? `${image.Os}/${image.Architecture}` : "",
          Size: image?.Size ?? 0,
          Created: image?.Created ?? null,
        });
      }
      if (flags.format === "json") return cli.print(JSON.stringify(rows));
      const lines = rows.map(({ ID, ContainerName, Repository, Tag, Platform, Size, Created }) => [
        ...[ContainerName, Repository, Tag || "<none>", Platform || "N/A", withoutDigestPrefix(ID).slice(0, 12)],
        Size === 0 ? "N/A" : dockerSize(Size),
        Created ? `${dockerDuration(cli.env.clock.now() - Date.parse(Created))} ago` : "N/A",
      ]);
      const header = ["CONTAINER", "REPOSITORY", "TAG", "PLATFORM", "IMAGE ID", "SIZE", "CREATED"];
      const table = [header, ...lines].map((line) => line.join("\t")).join("\n");
      await cli.print(alignTabs(table, { minWidth: 20, padding: 3 }));
    });
}

function dockerSize(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(bytes) / 3));
  return `${Number((bytes / 1000 ** power).toPrecision(3))}${["B", "kB", "MB", "GB", "TB"][power]}`;
}
