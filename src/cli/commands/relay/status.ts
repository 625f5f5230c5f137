import { Command, Option } from "@commander-js/extra-typings";
import { describeError } from "../../../env/log.ts";
import { RelayCheck, relayCheckPath, relayPath } from "../../../wherry_api/networking/relay.ts";
import type { Cli } from "../../cli.ts";
import { ExitError } from "../../errors.ts";
import { callRelayApi } from "../../relay/relay_api.ts";
import { describeRelay, hasProblem } from "../../relay/relay_report.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Show the relay and what is published, and visit it from the servers. Exits with 1 if a check fails")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExample:\n  wherry relay status")
    .action(async ({ output }) => {
      const info = await callRelayApi(cli, "GET", relayPath);
      const { relay } = info;
      const check = info.isActive ? await checkRelay(cli) : undefined;
      if (output === "json") await cli.print(JSON.stringify({ ...info, check }, undefined, 2));
      else if (relay !== undefined) await cli.print(describeRelay({ ...info, relay }, check));
      else await cli.print("The cluster has no relay. To add one, run: wherry setup root@ADDRESS --role relay");
      if (info.isActive && (check === undefined || hasProblem(check))) throw new ExitError(1);
    });
}

/** The list is worth showing without a check. */
async function checkRelay(cli: Cli): Promise<RelayCheck | undefined> {
  const { api } = await cli.session();
  try {
    return RelayCheck.parse(await api.json({ method: "GET", path: relayCheckPath }));
  } catch (error) {
    await cli.warn(`warning: cannot check the relay: ${describeError(error)}`);
    return undefined;
  }
}
