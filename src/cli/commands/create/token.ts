import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { anyObject } from "../../../client/rest/object.ts";
import { serviceAccountKind } from "../../../kinds/core/service_account.ts";
import { isRecord } from "../../../lib/record.ts";
import type { Cli } from "../../cli.ts";
import { collect, outputOption, parseDurationMs } from "../../flags.ts";
import { outputFormat } from "../../output/formats.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Create and print an authentication token for a ServiceAccount")
    .argument("<account>", "ServiceAccount name")
    .option("--duration <duration>", "How long the token is valid (default: 1h)", parseDurationMs)
    .option("--audience <audience>", "Audience of the token; may be repeated (default: this API server)", collect)
    .addOption(outputOption)
    .addHelpText("after", "\nExample:\n  wherry create token deploy --duration=24h")
    .action(async (name, flags) => {
      const format = await outputFormat(cli, flags);
      const { api, namespace } = await cli.session();
      const spec = {
        audiences: flags.audience ?? null,
        ...(flags.duration === undefined ? {} : { expirationSeconds: Math.round(flags.duration / 1000) }),
      };
      const path = resourcePath(serviceAccountKind, namespace, name, "token");
      const body = { apiVersion: "authentication.k8s.io/v1", kind: "TokenRequest", spec };
      const response = anyObject(await api.json({ method: "POST", path, body }));
      // Output formats such as -o json and -o yaml have the type "text". They print the entire TokenRequest, not only
      // the token.
      if (format.type === "text") return cli.env.terminal.write(await format.render(response));
      const { status } = response;
      if (!isRecord(status) || typeof status.token !== "string")
        throw new Error("the server's response contains no token");
      return cli.print(status.token);
    });
}
