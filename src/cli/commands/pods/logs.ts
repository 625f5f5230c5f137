import { Command, Option } from "@commander-js/extra-typings";
import { type ApiRequest, query, resourcePath } from "../../../client/rest/api_connection.ts";
import { readList, readObject } from "../../../client/rest/object.ts";
import { readLines } from "../../../client/rest/watch.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Cli } from "../../cli.ts";
import { withLastKnownState } from "../../client/last_known_state.ts";
import { UsageError } from "../../errors.ts";
import { parseInteger, parsePeriodFlags, selectorOption } from "../../flags.ts";
import { chooseContainer, isPod, podsOf } from "../../objects/pod_owner.ts";
import { parsePodTarget } from "../../objects/resource_args.ts";

interface LogSource {
  readonly pod: Observed<Pod>;
  readonly container: string;
}

export function define(baseCli: Cli) {
  let startMs: number | undefined;
  const nowMs = () => (startMs ??= baseCli.env.clock.now());
  return new Command()
    .description("Print or search the logs of an app, of one service, or of a container")
    .argument("[target]", "Name of the app or APP/SERVICE, or a pod name or TYPE/NAME as in kubectl")
    .argument("[container]", "Container name, as an alternative to -c")
    .option("-f, --follow", "Stream the logs until the container exits")
    .option("-p, --previous", "Print the logs of the container's previous run, before its last restart")
    .option("-c, --container <name>", "Container name (default: the first container)")
    .option("--all-containers", "Print the logs of all containers in the pod")
    .option("--all-pods", "Print the logs of all pods of the workload")
    .addOption(selectorOption)
    .option("--tail <lines>", "Number of recent lines to print (default: all, or 10 with -l)", parseInteger)
    .option(
      "--since <time>",
      'Start at this time, such as 12h, 23:15 or "yesterday 9pm". For an app, this includes replaced containers',
    )
    .option("--since-time <time>", "Print only lines after this time (RFC 3339)")
    .option("--until <time>", "Search the last 7 days up to this time")
    .option("--grep <text>", "Search for lines that contain this text, in any case")
    .option("-E, --regex <pattern>", "Search for lines that match this regular expression; (?i) ignores case")
    .option(
      "-C, --context-lines <lines>",
      "Also print this many lines of context before and after each match",
      parseInteger,
    )
    .option("--requests", "Search the requests of visitors instead of the output")
    .option("--status <codes>", "Search for requests with these statuses, such as 5xx or 404,500")
    .addOption(new Option("-o, --output <format>", "Search, and print one JSON object for each line").choices(["json"]))
    .option("--timestamps", "Prefix each line with its timestamp")
    .option("--limit-bytes <bytes>", "Maximum number of bytes to print per container", parseInteger)
    .option("--prefix", "Prefix each line with its pod and container")
    .option("--max-log-requests <number>", "Maximum number of pods' containers to follow at once", parseInteger, 5)
    .addHelpText(
      "after",
      "\nExamples:\n  wherry logs shop --tail 50\n  wherry logs -f shop/worker\n  wherry logs shop --since 12h --until 11h --grep error -C 3\n  wherry logs shop --requests --status 5xx --since yesterday\n  wherry logs -n monitoring --since 2d\n  wherry logs -f deployment/web",
    )
    .action(async (target, container, typed) => {
      const period = await parsePeriodFlags(typed, nowMs(), baseCli.warn);
      const flags = { ...typed, since: period.sinceMs, until: period.untilMs };
      const cli = withLastKnownState(baseCli);
      const sinceMs = flags.since ?? (flags.sinceTime ? Date.parse(flags.sinceTime) : undefined);
      if (Number.isNaN(sinceMs)) throw new UsageError("--since-time must be a time such as 2026-01-02T13:23:37Z");
      const { until, grep, regex, contextLines, requests, status, output } = flags;
      const needsSearch = [until, grep, regex, contextLines, requests, status, output].some((one) => one !== undefined);
      if (needsSearch && flags.selector !== undefined)
        throw new UsageError("a search cannot use -l, because past lines have no labels. Name an app or a workload");
      if (target === undefined && flags.selector === undefined && !needsSearch && sinceMs === undefined)
        throw new UsageError("expected 'logs [-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]'");
      if (target !== undefined && flags.selector !== undefined)
        throw new UsageError("only a selector (-l) or a POD name is allowed");
      const containerName = flags.container ?? container;
      if (containerName !== undefined && flags.allContainers === true)
        throw new UsageError(`--all-containers=true should not be specified with container name ${containerName}`);
      let prefixed = flags.prefix === true || flags.allPods === true;
      const appFlags = { ...flags, container: containerName, sinceMs, needsSearch };
      if (needsSearch || (target ?? flags.selector) === undefined)
        return (await import("../../apps/logs.ts")).searchLogsOf(cli, target, { ...appFlags, needsSearch: true });
      const pods = await podsToRead(cli, target, flags).catch(async (error: unknown) => {
        if (target === undefined) throw error;
        const found = await (await import("../../apps/logs.ts")).printAppLogs(cli, target, error, appFlags);
        prefixed ||= found.length > 1;
        return found;
      });
      const sources = await Promise.all(
        pods.map((pod) =>
          sourcesOf(cli, pod, containerName, {
            allContainers: flags.allContainers === true,
            quiet: flags.allPods === true,
          }),
        ),
      );
      const allSources = sources.flat();
      if (flags.follow === true && allSources.length > flags.maxLogRequests)
        throw new Error(
          `you are attempting to follow ${allSources.length} log streams, but maximum allowed concurrency is ${flags.maxLogRequests}, use --max-log-requests to increase the limit`,
        );
      const requestFor = ({ pod, container: name }: LogSource): ApiRequest => ({
        method: "GET",
        path: resourcePath(podKind, pod.metadata.namespace, pod.metadata.name, "log"),
        accept: "*/*",
        query: query({
          container: name,
          follow: flags.follow,
          previous: flags.previous,
          timestamps: flags.timestamps,
          // As in kubectl, -1 means all lines.
          tailLines: flags.tail === -1 ? undefined : (flags.tail ?? (flags.selector === undefined ? undefined : 10)),
          sinceSeconds: flags.since === undefined ? undefined : Math.max(1, Math.round((nowMs() - flags.since) / 1000)),
          sinceTime: flags.sinceTime,
          limitBytes: flags.limitBytes,
        }),
      });
      const { api } = await cli.session();
      const printLog = async (source: LogSource) => {
        const stream = await api.stream(requestFor(source));
        const isRaw = !prefixed && (allSources.length === 1 || flags.follow !== true);
        // Copy raw bytes where possible. Print line by line if each line needs a prefix, or if concurrent streams could
        // otherwise be mixed within a line.
        if (isRaw) for await (const chunk of stream) await cli.env.terminal.write(chunk);
        else {
          const prefix = prefixed ? `[pod/${source.pod.metadata.name}/${source.container}] ` : "";
          for await (const line of readLines(stream)) await cli.print(prefix + line);
        }
      };
      if (flags.follow === true) await Promise.all(allSources.map(printLog));
      else for (const source of allSources) await printLog(source);
    });
}

async function podsToRead(
  cli: Cli,
  target: string | undefined,
  { selector, allPods }: { readonly selector?: string | undefined; readonly allPods?: true | undefined },
): Promise<readonly Observed<Pod>[]> {
  const { api, namespace } = await cli.session();
  if (target === undefined) {
    const pods = await readList(api, podKind, namespace, { labelSelector: selector });
    if (pods.length === 0) await cli.warn(`No resources found in ${namespace} namespace.`);
    return pods;
  }
  const { kind, name } = parsePodTarget(cli.kinds, target, "logs");
  if (isPod(kind)) return [await readObject(api, podKind, namespace, name)];
  const pods = await podsOf({ api, namespace }, kind, name);
  const [first] = pods;
  if (first === undefined) throw new Error(`${kind.singular} "${name}" has no pods in the namespace ${namespace}`);
  if (allPods === true) return pods;
  if (pods.length > 1) await cli.warn(`Found ${pods.length} pods, using pod/${first.metadata.name}`);
  return [first];
}

async function sourcesOf(
  cli: Cli,
  pod: Observed<Pod>,
  containerName: string | undefined,
  { allContainers, quiet }: { readonly allContainers: boolean; readonly quiet: boolean },
): Promise<LogSource[]> {
  const { initContainers = [], containers } = pod.spec;
  if (allContainers) return [...initContainers, ...containers].map(({ name }) => ({ pod, container: name }));
  const container = chooseContainer(pod, containerName);
  const listedContainers = [...containers, ...initContainers.map(({ name }) => ({ name: `${name} (init)` }))];
  if (containerName === undefined && listedContainers.length > 1 && !quiet)
    await cli.warn(`Defaulted container "${container}" out of: ${listedContainers.map(({ name }) => name).join(", ")}`);
  return [{ pod, container }];
}
