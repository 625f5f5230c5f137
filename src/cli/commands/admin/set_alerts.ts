import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import {
  type AlertSettings,
  alertsObjectRef,
  InvalidSettingsError,
  parseAlertSettings,
  settingsKey,
} from "../../../health/alerts/settings.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { type AlertChanges, editAlertSettings } from "../../alerts/edit_settings.ts";
import { alertsSecretPath, exampleSetup, findAlertsSecret } from "../../alerts/secret.ts";
import { sendTestAlert } from "../../alerts/send_test.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { absolutePath } from "../../path.ts";
import { readUserFile } from "../../read_file.ts";

const details = `
Flags that you omit keep their values. --ntfy and --webhook replace the receivers of their kind, and can be repeated.
Email, Microsoft Teams, credentials and quiet hours need a file.

Examples:
  wherry alerts set --ntfy https://ntfy.sh/harbour-7f3a --heartbeat https://hc-ping.com/UUID
  wherry alerts set -f alerts.yaml`;

const append = (value: string, previous: string[] = []) => [...previous, value];
const dataOf = (text: string) => ({ [settingsKey]: Buffer.from(text).toString("base64") });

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
      checkFlags(changes);
      const { api } = await cli.session();
      const secret = await findAlertsSecret(api);
      const stored = Buffer.from(secret?.data?.[settingsKey] ?? "", "base64");
      const { disk, workingDirectory } = cli.env;
      const bytes = file === undefined ? stored : await readUserFile(disk, absolutePath(workingDirectory, file));
      const before = new TextDecoder().decode(bytes);
      check(before, file ?? "the saved settings are invalid, so replace them with --file");
      const text = editAlertSettings(before, changes);
      const { to, heartbeat } = check(text, "the settings are invalid");
      if (to.length === 0 && heartbeat === undefined)
        throw new UsageError("the settings have no receiver and no heartbeat: add --ntfy, --webhook or --heartbeat");

      const data = dataOf(text);
      if (secret === undefined) {
        const body = { apiVersion: "v1", kind: "Secret", metadata: alertsObjectRef, data };
        await api.json({ method: "POST", path: resourcePath(secretKind, alertsObjectRef.namespace), body });
      } else {
        const body = { metadata: { resourceVersion: secret.metadata.resourceVersion }, data };
        await api.json({ method: "PATCH", path: alertsSecretPath, contentType: "application/merge-patch+json", body });
      }
      await cli.print("Saved. Sending a test message");
      await sendTestAlert(cli);
      if (heartbeat === undefined)
        await cli.warn("note: a cluster that is down sends no alert. To hear of that too, add --heartbeat URL");
    });
}

/** Checks each flag alone, so that an error names it. No error quotes a URL, because that is a secret. */
function checkFlags(changes: AlertChanges): void {
  for (const [flag, value] of Object.entries(changes)) check(editAlertSettings("", { [flag]: value }), `--${flag}`);
}

function check(text: string, subject: string): AlertSettings {
  try {
    return parseAlertSettings(dataOf(text));
  } catch (error) {
    throw error instanceof InvalidSettingsError ? new UsageError(`${subject}: ${error.message}`) : error;
  }
}
