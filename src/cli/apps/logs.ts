/** `wherry logs APP`. */

import { appCommand } from "../../health/diagnosis/command_text.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import { findServices, listContainers } from "../compose/containers.ts";
import { printServiceLogs } from "../compose/log_lines.ts";
import { UsageError } from "../errors.ts";
import { printable } from "../output/table.ts";
import { projectOf, selectInstead, serviceNamed } from "./selection.ts";
import { readAppState } from "./state.ts";

interface LogFlags {
  readonly container: string | undefined;
  readonly follow?: true;
  readonly previous?: true;
  readonly prefix?: true;
  readonly timestamps?: true;
  readonly tail?: number;
  readonly since?: number;
  readonly sinceTime?: string;
  readonly limitBytes?: number;
}

/**
 * Prints the logs of Compose services as `compose logs` does. For manifests and scheduled commands, returns the pods
 * whose logs the caller must print. `error` tells why `argument` is no pod.
 */
export async function printAppLogs(
  cli: Cli,
  argument: string,
  error: unknown,
  flags: LogFlags,
): Promise<readonly Observed<Pod>[]> {
  const { terminal, environment, clock } = cli.env;
  const selection = await selectInstead(cli, argument, error);
  const { id } = selection;
  const noteNoLog = () =>
    cli.warn(`note: no container of ${printable(argument)} has a log. To see why, run: ${appCommand("why", id)}`);
  if (id.type === "manifests" || selection.service?.workload.kind === "CronJob") {
    const { workloads } = await readAppState(cli, selection, { isFresh: false });
    const pods = workloads.flatMap((one) => one.pods).filter(({ status }) => status.phase !== "Pending");
    if (pods.length === 0) await noteNoLog();
    return pods;
  }
  const service = flags.container === undefined ? selection.service : serviceNamed(selection, flags.container);
  const target = projectOf(selection);
  const services = await findServices(cli, target, service ? [service.name] : []);
  const containers = (await listContainers(cli, target)).filter(({ name }) => services.selected.has(name));
  const sinceMs =
    flags.since === undefined ? flags.sinceTime && Date.parse(flags.sinceTime) : clock.now() - flags.since;
  if (Number.isNaN(sinceMs)) throw new UsageError("--since-time must be a time such as 2026-01-02T13:23:37Z");
  if (flags.previous && containers.every(({ restarts }) => restarts === 0))
    throw new Error(`no container of ${printable(argument)} has restarted, so there is no previous log`);
  if (containers.every((container) => container.id === "")) await noteNoLog();
  await printServiceLogs(cli, target, services, {
    // A previous run has ended, and a stream that has reached its limit would only be opened again.
    follows: flags.follow === true && !flags.previous && flags.limitBytes === undefined,
    hasPrefix: flags.prefix || service === undefined || containers.length > 1,
    hasColor: terminal.outputIsTerminal && !environment.NO_COLOR,
    hasTimestamps: flags.timestamps === true,
    tail: flags.tail === -1 ? undefined : flags.tail,
    sinceMs: sinceMs || undefined,
    isPrevious: flags.previous,
    limitBytes: flags.limitBytes,
  });
  return [];
}
