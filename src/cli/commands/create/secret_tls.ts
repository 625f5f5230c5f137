import { Command } from "@commander-js/extra-typings";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { base64 } from "../../key_value_args.ts";
import { createObject } from "../../objects/create.ts";
import { absolutePath } from "../../path.ts";
import { readUserFile } from "../../read_file.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create a TLS Secret from a certificate and its private key")
    .argument("<name>", "Name of the new object")
    .requiredOption("--cert <file>", "Certificate file in PEM format")
    .requiredOption("--key <file>", "Private key file in PEM format")
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry create secret tls harbour --cert=harbour.crt --key=harbour.key")
    .action(async (name, { cert, key, ...flags }) => {
      const readPemAsBase64 = async (file: string, header: RegExp): Promise<string> => {
        const bytes = await readUserFile(cli.env.disk, absolutePath(cli.env.workingDirectory, file));
        if (header.test(new TextDecoder().decode(bytes))) return base64(bytes);
        throw new UsageError(`${file} is not in PEM format: no line matches ${header.source}`);
      };
      const data = {
        "tls.crt": await readPemAsBase64(cert, /-----BEGIN CERTIFICATE-----/),
        "tls.key": await readPemAsBase64(key, /-----BEGIN (?:[A-Z]+ )*PRIVATE KEY-----/),
      };
      await createObject(cli, secretKind, { metadata: { name }, type: "kubernetes.io/tls", data }, flags);
    });
}
