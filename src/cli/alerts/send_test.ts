import { sleep } from "../../env/clock.ts";
import { testAlertAnnotation } from "../../health/alerts/report.ts";
import type { Cli } from "../cli.ts";
import { ExitError } from "../errors.ts";
import { findAlertReport } from "../status/alerts.ts";
import { alertsSecretPath } from "./secret.ts";

const [pollIntervalMs, timeoutMs] = [500, 60_000];

/** Has the leader send a test message, and prints the result for each receiver. Exits with 1 if one has failed. */
export async function sendTestAlert(cli: Cli): Promise<void> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const requestedAt = new Date(clock.now()).toISOString();
  const body = { metadata: { annotations: { [testAlertAnnotation]: requestedAt } } };
  await api.json({ method: "PATCH", path: alertsSecretPath, contentType: "application/merge-patch+json", body });
  // The leader copies the annotation's value into its result as `requestId`.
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
}
