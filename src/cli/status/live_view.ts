import { resourcePath } from "../../client/rest/api_connection.ts";
import { anyObject, readList } from "../../client/rest/object.ts";
import { sleep } from "../../env/clock.ts";
import { isPodFailing, isSucceededOrDeleting, isWaitingToStart, lastSeenMs } from "../../health/diagnosis/pod_view.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podSummary } from "../../kinds/core/pod/summary.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { ageOf } from "../../lib/duration.ts";
import type { Cli } from "../cli.ts";
import { ExitError, formatError, UsageError } from "../errors.ts";
import { alignTabs, kubectlTableTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";
import { inReadableNamespaces } from "./own_apps.ts";

/** How often to poll the cluster's resourceVersion for changes. */
const pollMs = 500;
/**
 * How often to redraw even if the resourceVersion is unchanged. This keeps the displayed ages and the servers'
 * reachability up to date.
 */
const redrawMs = 5000;

/**
 * Shows the cluster's status, the failing pods and recent warnings on one screen. Redraws the screen when the cluster
 * changes, until the user presses q or Ctrl-C.
 */
export async function watchStatus(
  cli: Cli,
  printStatus: (capturingCli: Cli) => Promise<unknown>,
  { listsProblems = true } = {},
): Promise<void> {
  const { terminal, clock } = cli.env;
  if (!terminal.outputIsTerminal)
    throw new UsageError("--watch requires a terminal; in a script, run wherry status repeatedly instead");
  const quit = new AbortController();
  if (terminal.inputIsTerminal) void waitForQuitKey(cli, quit);
  await terminal.write("\u001b[2J");
  try {
    while (!quit.signal.aborted) {
      const resourceVersion = await readResourceVersion(cli);
      const { columns, rows } = terminal.size() ?? { columns: 80, rows: 24 };
      await terminal.write(renderScreen(await screenText(cli, printStatus, listsProblems), columns, rows));
      const drawnAtMs = clock.monotonicMs();
      do await sleep(clock, pollMs, quit.signal);
      while (
        !quit.signal.aborted &&
        clock.monotonicMs() - drawnAtMs < redrawMs &&
        (await readResourceVersion(cli)) === resourceVersion
      );
    }
  } finally {
    terminal.setRaw(false);
    await terminal.write("\n");
  }
}

async function waitForQuitKey({ env: { terminal } }: Cli, quit: AbortController): Promise<void> {
  terminal.setRaw(true);
  // 3 is Ctrl-C, and 113 is "q".
  for await (const keys of terminal.input()) if (keys.includes(3) || keys.includes(113)) break;
  quit.abort();
}

/** The cluster's resourceVersion, which increases with every write. Undefined if the API is unreachable. */
async function readResourceVersion(cli: Cli): Promise<string | undefined> {
  const { api } = await cli.session();
  const request = { method: "GET", path: resourcePath(namespaceKind, undefined), query: [["limit", "1"]] } as const;
  return api.json(request).then(
    (list) => anyObject(list).metadata?.resourceVersion,
    () => undefined,
  );
}

async function screenText(
  cli: Cli,
  printStatus: (capturingCli: Cli) => Promise<unknown>,
  listsProblems: boolean,
): Promise<string> {
  const text: string[] = [];
  const print = async (line: string) => {
    text.push(line);
  };
  try {
    await printStatus({ ...cli, print });
    if (listsProblems) await print(await problemsText(cli));
  } catch (error) {
    if (!(error instanceof ExitError)) text.push(formatError(error));
    // `printStatus` throws ExitError if the cluster is unhealthy, after printing the cause. Still show the failing pods
    // and the warnings, if the API responds.
    else if (listsProblems) await print(await problemsText(cli).catch(() => ""));
  }
  return text.join("\n");
}

/** Formats the failing pods and the latest warning events. */
async function problemsText(cli: Cli): Promise<string> {
  const { api } = await cli.session();
  const lists = await inReadableNamespaces(cli, (namespace) =>
    Promise.all([
      readList(api, podKind, namespace),
      readList(api, eventKind, namespace, { fieldSelector: "type=Warning" }),
    ]),
  );
  const pods = lists.flatMap(([one]) => one);
  const events = lists.flatMap(([, one]) => one);
  const nowMs = cli.env.clock.now();
  const failing = pods.filter(
    (pod) => !isSucceededOrDeleting(pod) && isPodFailing(pod, nowMs) && !isWaitingToStart(pod, nowMs),
  );
  const podRows = failing.map((pod) => {
    const { status, restarts } = podSummary(pod);
    const { namespace, name, creationTimestamp } = pod.metadata;
    // The name comes last, so that a narrow terminal truncates it instead of the other columns.
    return [status, String(restarts), ageOf(creationTimestamp, nowMs), `${namespace}/${name}`].join("\t");
  });
  const recentWarnings = [...events].sort((a, b) => lastSeenMs(b) - lastSeenMs(a)).slice(0, 8);
  const eventRows = recentWarnings.map((event) => {
    const { kind, name } = event.involvedObject;
    const age = ageOf(new Date(lastSeenMs(event)).toISOString(), nowMs);
    return `${age}\t${kind} ${name}: ${printable((event.message ?? "").replaceAll("\n", " "))}`;
  });
  const tableSection = (title: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : ["", alignTabs([title, ...lines].join("\n"), kubectlTableTabStops)];
  return [...tableSection("STATUS\tRESTARTS\tAGE\tPOD", podRows), ...tableSection("AGO\tWARNING", eventRows)].join(
    "\n",
  );
}

/** Overwrites the screen line by line to avoid flicker, and truncates what does not fit. */
export function renderScreen(text: string, columns: number, rows: number): string {
  const allLines = text.split("\n");
  const overflow = allLines.length - (rows - 1);
  const shown =
    overflow > 0
      ? [...allLines.slice(0, rows - 2), `... and ${overflow + 1} more lines: wherry status, wherry get pods -A`]
      : allLines;
  const lines = shown.map((line) => `${[...line].slice(0, columns).join("")}\u001b[K`);
  return `\u001b[H${lines.join("\r\n")}\u001b[J`;
}
