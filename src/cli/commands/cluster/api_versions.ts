import { Command } from "@commander-js/extra-typings";
import { discover } from "../../../client/rest/discovery.ts";
import { apiVersionOf } from "../../../kinds/kind.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the API groups and versions that the server supports")
    .addHelpText("after", "\nExample:\n  wherry api-versions")
    .action(async () => {
      const { api } = await cli.session();
      const groups = [...(await discover(api, "/api")), ...(await discover(api, "/apis"))];
      const apiVersions = groups.flatMap(({ metadata, versions }) =>
        versions.map(({ version }) => apiVersionOf(metadata.name, version)),
      );
      for (const apiVersion of apiVersions.sort()) await cli.print(apiVersion);
    });
}
