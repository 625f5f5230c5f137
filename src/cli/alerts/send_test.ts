import { testAlerts } from "../../health/alerts/set_up.ts";
import type { AlertTestResults } from "../../wherry_api/cluster/alerts.ts";
import type { Cli } from "../cli.ts";
import { ExitError } from "../errors.ts";

/**
 * Has the leader send a test message, and prints the result for each receiver. If one has failed, calls `onFailure`,
 * and exits with 1.
 */
export async function sendTestAlert(cli: Cli, onFailure?: (results: AlertTestResults) => Promise<void>): Promise<void> {
  const results = await testAlerts((await cli.session()).api, cli.env.clock, 60_000);
  if (results === undefined)
    throw new Error('the leader did not send the test message within a minute: check "wherry status"');
  for (const { to: target, problem } of results)
    await cli.print(problem === undefined ? `Sent: ${target}` : `NOT sent: ${target}: ${problem}`);
  if (results.every(({ problem }) => problem === undefined)) return;
  await onFailure?.(results);
  throw new ExitError(1);
}
