import { Command } from "@commander-js/extra-typings";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Cli } from "../../cli.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { base64 } from "../../key_value_args.ts";
import { createObject } from "../../objects/create.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a Secret with credentials for a private registry (imagePullSecrets)")
    .argument("<name>", "Name of the new object")
    .option("--docker-server <server>", "Registry address", "https://index.docker.io/v1/")
    .requiredOption("--docker-username <name>", "Registry username")
    .requiredOption("--docker-password <password>", "Registry password or token")
    .option("--docker-email <address>", "Email address, if the registry requires one")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\nExample:\n  wherry create secret docker-registry pull --docker-server=registry.example --docker-username=me --docker-password=swordfish",
    )
    .action(async (name, { dockerServer, dockerUsername, dockerPassword, dockerEmail, ...flags }) => {
      const encode = (text: string) => base64(new TextEncoder().encode(text));
      const entry = {
        username: dockerUsername,
        password: dockerPassword,
        ...(dockerEmail === undefined ? {} : { email: dockerEmail }),
        auth: encode(`${dockerUsername}:${dockerPassword}`),
      };
      const data = { ".dockerconfigjson": encode(JSON.stringify({ auths: { [dockerServer]: entry } })) };
      const type = "kubernetes.io/dockerconfigjson";
      await createObject(cli, secretKind, { metadata: { name }, type, data }, flags);
    });
}
