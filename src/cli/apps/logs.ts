/** The parts of `wherry logs` that kubectl lacks: apps, and the search of past lines. */

import { appCommand } from "../../health/diagnosis/command_text.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isForbidden, isNotFound } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { findServices, listContainers } from "../compose/containers.ts";
import { printServiceLogs } from "../compose/log_lines.ts";
import { UsageError } from "../errors.ts";
import { printSearch } from "../output/log_search.ts";
import { printable } from "../output/table.ts";
import { appScope, type LogScope, objectScope, plainScope, scopeOfName } from "./log_scope.ts";
import { projectOf, type Selection, selectInstead, serviceNamed, UnknownServiceError } from "./selection.ts";
import { readAppState } from "./state.ts";

export interface LogFlags {
  readonly container: string | undefined;
  readonly follow?: true;
  readonly previous?: true;
  readonly prefix?: true;
  readonly timestamps?: true;
  readonly tail?: number;
  readonly sinceMs: number | undefined;
  readonly limitBytes?: number;
  /** Whether one of the flags below is set, which only a search understands. */
  readonly needsSearch: boolean;
  readonly until?: number | undefined;
  readonly grep?: string;
  readonly regex?: string;
  readonly contextLines?: number;
  readonly requests?: true;
  readonly status?: string;
  readonly output?: string;
}

const isForRequests = ({ requests, status }: LogFlags) => requests === true || status !== undefined;
const wantsSearch = ({ needsSearch, sinceMs, previous, limitBytes }: LogFlags) =>
  needsSearch || (sinceMs !== undefined && !previous && limitBytes === undefined);

/** Resolves to false if the server keeps no logs, and the containers' own logs can answer instead. */
async function search(cli: Cli, scope: LogScope, flags: LogFlags): Promise<boolean> {
  const { sinceMs, until: untilMs, grep, regex, contextLines: context, status, follow: follows, needsSearch } = flags;
  if (flags.previous || flags.limitBytes !== undefined)
    throw new UsageError("--previous and --limit-bytes cannot be used in a search, which covers earlier runs too");
  if (sinceMs !== undefined && untilMs !== undefined && sinceMs >= untilMs)
    throw new UsageError("--since must be earlier than --until, as in --since 12h --until 11h");
  if (context !== undefined && (grep ?? regex ?? status) === undefined)
    throw new UsageError("--context-lines needs --grep, --regex or --status");
  const stream = isForRequests(flags) ? "requests" : "output";
  const hasPrefix = flags.prefix || !scope.isOneContainer || context !== undefined;
  try {
    await printSearch(
      cli,
      { ...scope.query, stream, sinceMs, untilMs, grep, regex, context, status, follows },
      {
        isJson: flags.output === "json",
        // Scripts that use only --since get the lines as they always have.
        hasTimes: needsSearch || cli.env.terminal.outputIsTerminal,
        hasExactTimes: flags.timestamps === true,
        labelOf: hasPrefix ? scope.labelOf : undefined,
        tail: flags.tail === undefined || flags.tail < 0 ? undefined : flags.tail,
        isOver: follows && !needsSearch ? scope.haveAllExited : undefined,
      },
    );
    return true;
  } catch (error) {
    if (!isNotFound(error)) throw error;
    if (needsSearch) throw new Error("the server runs a release that keeps no logs. To upgrade, run: wherry upgrade");
    return false;
  }
}

/** Searches the object or else the app that `target` names, or the current namespace. */
export async function searchLogsOf(cli: Cli, target: string | undefined, flags: LogFlags): Promise<void> {
  let query: LogScope["query"];
  try {
    query = await objectScope(cli, target, isForRequests(flags));
  } catch (error) {
    if (target === undefined) throw error;
    return void (await printAppLogs(cli, target, error, flags));
  }
  if (query.pod !== undefined && isForRequests(flags))
    throw new UsageError("requests are kept for each service, not for each pod. Name an app, or service/NAME");
  await search(cli, plainScope({ ...query, container: flags.container }), flags);
}

/**
 * Searches an app's logs, or prints those of its Compose services as `compose logs` does. For manifests and scheduled
 * commands, returns the pods whose logs the caller must print. `error` tells why `argument` is no pod.
 */
export async function printAppLogs(
  cli: Cli,
  argument: string,
  error: unknown,
  flags: LogFlags,
): Promise<readonly Observed<Pod>[]> {
  let app: Selection;
  try {
    app = await selectInstead(cli, argument, error);
  } catch (noApp) {
    const stream = isForRequests(flags) ? "requests" : "output";
    const isUnknown = noApp === error && (isNotFound(error) || isForbidden(error));
    // A service that a rollback has removed still has its lines.
    const ofApp = noApp instanceof UnknownServiceError ? noApp.namespace : undefined;
    const scope = (isUnknown || ofApp) && wantsSearch(flags) && (await scopeOfName(cli, argument, stream, ofApp));
    if (scope && (await search(cli, plainScope({ ...scope, container: flags.container }), flags))) return [];
    throw noApp;
  }
  const isManifests = app.id.type === "manifests";
  const service = flags.container === undefined || isManifests ? app.service : serviceNamed(app, flags.container);
  const selection = { ...app, service };
  if (wantsSearch(flags)) {
    const scope = await appScope(cli, selection, isForRequests(flags));
    const container = isManifests ? flags.container : undefined;
    if (await search(cli, { ...scope, query: { ...scope.query, container } }, flags)) return [];
  }
  return printCurrentLogs(cli, argument, selection, flags);
}

async function printCurrentLogs(cli: Cli, argument: string, selection: Selection, flags: LogFlags) {
  const { terminal, environment } = cli.env;
  const { id, service } = selection;
  const noteNoLog = () =>
    cli.warn(
      `note: no container of ${printable(argument)} has a log. To see why, run: ${appCommand("why", id)}. For earlier lines, add --since 7d`,
    );
  if (id.type === "manifests" || service?.workload.kind === "CronJob") {
    const { workloads } = await readAppState(cli, selection, { isFresh: false });
    const pods = workloads.flatMap((one) => one.pods).filter(({ status }) => status.phase !== "Pending");
    if (pods.length === 0) await noteNoLog();
    return pods;
  }
  const target = projectOf(selection);
  const services = await findServices(cli, target, service ? [service.name] : []);
  const containers = (await listContainers(cli, target)).filter(({ name }) => services.selected.has(name));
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
    sinceMs: flags.sinceMs,
    isPrevious: flags.previous,
    limitBytes: flags.limitBytes,
  });
  return [];
}
