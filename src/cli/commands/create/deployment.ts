import { Command } from "@commander-js/extra-typings";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, outputOption, parseInteger, saveConfigOption } from "../../flags.ts";
import { containerNameOf } from "../../images/container_name.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a Deployment")
    .argument("<name>", "Name of the new object")
    .argument("[command...]", 'Command to run in the container, after "--"')
    .option("--image <image>", "Container image; may be repeated", collect)
    .option("-r, --replicas <number>", "Number of pods", parseInteger, 1)
    .option("--port <port>", "Port that the container listens on", parseInteger)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create deployment web --image=nginx --port=80 --replicas=3")
    .action(async (name, command, { image: images = [], replicas, port, ...flags }) => {
      if (images.length === 0) throw new UsageError('required flag(s) "image" not set');
      if (command.length > 0 && images.length > 1)
        throw new UsageError("cannot specify multiple --image options and command");
      if (replicas < 0) throw new UsageError(`invalid --replicas ${replicas}: it must be 0 or more`);
      const names = images.map(containerNameOf);
      const labels = { app: name };
      await createObject(
        cli,
        deploymentKind,
        {
          metadata: { name, labels },
          spec: {
            replicas,
            selector: { matchLabels: labels },
            template: {
              metadata: { labels },
              spec: {
                containers: images.map((image, index) => ({
                  name: names.indexOf(names[index] ?? "") === index ? names[index] : `${names[index]}-${index + 1}`,
                  image,
                  ...(command.length > 0 ? { command } : {}),
                  ...(port === undefined ? {} : { ports: [{ containerPort: port }] }),
                  resources: {},
                })),
              },
            },
            strategy: {},
          },
        },
        flags,
      );
    });
}
