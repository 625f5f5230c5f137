import { Command } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { collect } from "../../flags.ts";
import { nodeDockerHosts } from "../../images/docker_hosts.ts";
import { pushImage } from "../../images/push_image.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Copy an image from the local Docker to the nodes, without a registry. Only missing layers are sent")
    .argument("<image>", "Image name, as shown by docker image ls (default tag: latest)")
    .option("--to <server>", "Target server as USER@HOST; may be repeated (default: all nodes)", collect)
    .addHelpText("after", "\nExample:\n  docker build -t shop:2 . && wherry push shop:2")
    .action(async (image, { to }) => {
      await pushImage(cli, image, await nodeDockerHosts(cli, to));
    });
}
