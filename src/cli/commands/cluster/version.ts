import { Command, Option } from "@commander-js/extra-typings";
import { processArchitecture } from "../../../env/architecture.ts";
import { goJson } from "../../../lib/json/go_json.ts";
import { isRecord } from "../../../lib/record.ts";
import { goYaml } from "../../../lib/yaml/go_yaml.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Print the client and server versions")
    .option("--client", "Print only the client version, without contacting the server")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json", "yaml"] as const))
    .addHelpText("after", "\nExample:\n  wherry version")
    .action(async ({ client, output }) => {
      const { version, isClient } = cli.env;
      const platform = `${process.platform.replace("win32", "windows")}/${processArchitecture()}`;
      let serverVersion: unknown;
      let failure: unknown;
      if (client !== true) {
        try {
          serverVersion = await (await cli.session()).api.json({ method: "GET", path: "/version" });
        } catch (error) {
          failure = error;
        }
      }
      const gitVersion = isRecord(serverVersion) ? String(serverVersion.gitVersion) : undefined;
      const versions = {
        clientVersion: { version, platform, ...(isClient && { clientOnly: true }) },
        ...(serverVersion === undefined ? {} : { serverVersion }),
      };
      if (output === "json") await cli.print(goJson(versions, "  "));
      else if (output === "yaml") await cli.env.terminal.write(goYaml(versions));
      else {
        await cli.print(`Client Version: wherry ${version}`);
        if (gitVersion !== undefined) await cli.print(`Server Version: ${gitVersion}`);
      }
      if (failure !== undefined) throw failure;
    });
}
