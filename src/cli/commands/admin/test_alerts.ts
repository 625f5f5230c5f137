import { Command } from "@commander-js/extra-typings";
import { exampleSetup, findAlertsSecret } from "../../../health/alerts/set_up.ts";
import { parseAlertSettings } from "../../../health/alerts/settings.ts";
import { sendTestAlert } from "../../alerts/send_test.ts";
import type { Cli } from "../../cli.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Send a test message to every receiver, and one heartbeat")
    .addHelpText("after", "\nExample:\n  wherry alerts test")
    .action(async () => {
      const secret = await findAlertsSecret((await cli.session()).api);
      if (secret === undefined) throw new Error(`alerts are not configured. Run: ${exampleSetup}`);
      if (parseAlertSettings(secret.data).to.length === 0)
        throw new Error(`alerts have no receiver. Run: ${exampleSetup}`);
      await sendTestAlert(cli);
    });
}
