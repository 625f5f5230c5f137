import { Command } from "@commander-js/extra-typings";
import {
  checkAlertChanges,
  exampleSetup,
  findAlertsSecret,
  saveAlertSettings,
  undoFailedChange,
} from "../../../health/alerts/set_up.ts";
import { InvalidSettingsError } from "../../../health/alerts/settings.ts";
import type { AlertChanges } from "../../../wherry_api/cluster/alerts.ts";
import { sendTestAlert } from "../../alerts/send_test.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { absolutePath } from "../../path.ts";
import { readUserFile } from "../../read_file.ts";

const details = `
Flags that you omit keep their values. --ntfy and --webhook replace the receivers of their kind, and can be repeated.
Email, Microsoft Teams, credentials and quiet hours need a file.
If the test of a new address fails, the earlier settings stay.

Examples:
  wherry alerts set --ntfy https://ntfy.sh/harbour-7f3a --heartbeat https://hc-ping.com/UUID
  wherry alerts set -f alerts.yaml`;

const append = (value: string, previous: string[] = []) => [...previous, value];

export function define(cli: Cli) {
  return new Command()
    .description("Set up alerts and the heartbeat, and send a test message. Needs an administrator")
    .option("--ntfy <url>", "Send alerts to this ntfy topic", append)
    .option("--webhook <url>", "Send alerts to this webhook: Slack's, Discord's, or one that takes JSON", append)
    .option("--heartbeat <url>", "Request this URL of a monitor, which tells you if the whole cluster is down")
    .option("--name <name>", "The cluster's name in messages (default: Wherry)")
    .option("-f, --file <file>", "Replace all settings with this alerts.yaml")
    .addHelpText("after", details)
    .action(async ({ file, ...changes }) => {
      if (file === undefined && Object.keys(changes).length === 0)
        throw new UsageError(`specify where alerts go, for example: ${exampleSetup}`);
      const { api, earlier, saved } = await save(cli, changes, file).catch((error: unknown) => {
        throw error instanceof InvalidSettingsError ? new UsageError(error.message) : error;
      });
      await cli.print("Saved. Sending a test message");
      await sendTestAlert(cli, async (results) => {
        const failure = await undoFailedChange(api, earlier, saved, results);
        if (failure !== undefined)
          await cli.warn(`the earlier settings are back, because the new ${failure.to} failed. Check its address`);
      });
      if (saved.heartbeat === undefined)
        await cli.warn("note: a cluster that is down sends no alert. To hear of that too, add --heartbeat URL");
    });
}

async function save(cli: Cli, changes: AlertChanges, path: string | undefined) {
  checkAlertChanges(changes);
  const { api } = await cli.session();
  const file =
    path === undefined
      ? undefined
      : { path, bytes: await readUserFile(cli.env.disk, absolutePath(cli.env.workingDirectory, path)) };
  const earlier = await findAlertsSecret(api);
  return { api, earlier, saved: await saveAlertSettings(api, changes, file) };
}
