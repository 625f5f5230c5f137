import { Command } from "@commander-js/extra-typings";
import { relayPath } from "../../../wherry_api/networking/relay.ts";
import type { Cli } from "../../cli.ts";
import { ExitError } from "../../errors.ts";
import { isConfirmed, warnIfConnectedThroughRelay } from "../../relay/own_connection.ts";
import { callRelayApi } from "../../relay/relay_api.ts";
import { publishedRows } from "../../relay/relay_report.ts";
import { askForConfirmation } from "../../volumes/replica_prompts.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Remove the relay and revoke its key. Nothing stays published, and the apps keep serving at home")
    .option("-y, --yes", "Do not ask for confirmation")
    .addHelpText(
      "after",
      "\nTo move to another host and keep what is published, run wherry setup USER@HOST --role relay instead.\n\nExample:\n  wherry relay remove",
    )
    .action(async ({ yes }) => {
      const info = await callRelayApi(cli, "GET", relayPath);
      const { relay, published } = info;
      const endsConnection = await warnIfConnectedThroughRelay(cli, info);
      const names = publishedRows(published).map(({ name }) => name);
      if (names.length > 0) {
        await cli.print(`Visitors from outside will no longer reach: ${names.join(", ")}`);
        if (yes !== true && !(await askForConfirmation(cli))) {
          await cli.warn("Nothing was changed");
          throw new ExitError(1);
        }
      }
      // Without a relay, this finishes an interrupted removal.
      const isRemoved = await isConfirmed(cli, endsConnection, callRelayApi(cli, "DELETE", relayPath));
      if (relay === undefined) return cli.print("The cluster has no relay");
      await cli.print(
        isRemoved
          ? `Removed the relay at ${relay.address}. Its key is revoked, and the cluster's key for it is deleted`
          : `If that still shows the relay at ${relay.address}, run there: wherry relay remove`,
      );
      await cli.print(
        "The relay's host still runs Wherry, with its own key and no data. To remove that, run there: sudo wherry uninstall\nBefore you give up its address, delete the DNS records that point to it",
      );
    });
}
