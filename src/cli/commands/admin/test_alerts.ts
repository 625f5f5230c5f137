import { Command } from "@commander-js/extra-typings";
import { testAlertAnnotation } from "../../../additions/alerts/report.ts";
import { alertsObjectRef, parseAlertSettings } from "../../../additions/alerts/settings.ts";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { isRecord } from "../../../lib/record.ts";
import type { Cli } from "../../cli.ts";
import { ExitError } from "../../errors.ts";
import { findAlertReport } from "../../status/alerts.ts";

const { namespace, name } = alertsObjectRef;
const [pollIntervalMs, timeoutMs] = [500, 60_000];

const toStringMap = (data: unknown) =>
  isRecord(data) ? Object.fromEntries(Object.entries(data).map(([key, value]) => [key, String(value)])) : {};

export function define(cli: Cli) {
  return new Command()
    .description("Send a test message to every alert target")
    .addHelpText("after", "\nExample:\n  wherry alerts test")
    .action(async () => {
      const { api } = await cli.session();
      const { clock } = cli.env;
      const path = resourcePath(secretKind, namespace, name);
      const secret = await findObject(api, path);
      if (secret === undefined)
        throw new Error(
          `alerts are not configured: there is no Secret ${name} in ${namespace}. Create alerts.yaml, for example:\n\n` +
            `  to:\n    - ntfy: https://ntfy.sh/YOUR-TOPIC\n\nThen run: wherry create secret generic ${name} -n ${namespace} --from-file=alerts.yaml`,
        );
      const { to } = parseAlertSettings(toStringMap(secret.data));
      if (to.length === 0)
        throw new Error(`the Secret ${name} has no alert targets: add one under "to" in alerts.yaml`);
      const requestedAt = new Date(clock.now()).toISOString();
      const body = { metadata: { annotations: { [testAlertAnnotation]: requestedAt } } };
      await api.json({ method: "PATCH", path, contentType: "application/merge-patch+json", body });
      // The annotation tells the leader to send a test message through the normal alerting path. The leader copies the
      // annotation's value into its result as `requestId`. Poll until that result appears.
      for (const sinceMs = clock.monotonicMs(); clock.monotonicMs() - sinceMs < timeoutMs; ) {
        await sleep(clock, pollIntervalMs);
        const testReport = (await findAlertReport(api))?.testResult;
        if (testReport?.requestId !== requestedAt) continue;
        for (const { to: target, problem } of testReport.results)
          await cli.print(problem === undefined ? `Sent: ${target}` : `NOT sent: ${target}: ${problem}`);
        if (testReport.results.some(({ problem }) => problem !== undefined)) throw new ExitError(1);
        return;
      }
      throw new Error('the leader did not send the test message within a minute: check "wherry status"');
    });
}
