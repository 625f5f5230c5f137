import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { judgeCopy, readCopy } from "../../../apps/judge/trial/copy.ts";
import { failureText } from "../../../apps/judge/trial/rules.ts";
import { deleteFork, ForkFailed, requestFork } from "../../../apps/load/fork/client.ts";
import { domainsOf } from "../../../apps/model/objects/exposure.ts";
import { noBaseline } from "../../../apps/model/readiness/baseline.ts";
import { findFork } from "../../../apps/model/record/find_fork.ts";
import { readDomainChecks } from "../../../client/rest/checks.ts";
import { readAnyList } from "../../../client/rest/object.ts";
import { findOriginal } from "../../../data/forks/original.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { tlsModes } from "../../../wherry_api/networking/tls_annotation.ts";
import { type CreatedFork, type ForkEvent, type ForkRequest, forkUser } from "../../../wherry_api/storage/fork_api.ts";
import { egressAdvice } from "../../../wherry_api/storage/fork_egress.ts";
import { parsePointInTime } from "../../backup/restore_source.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError, withFailure } from "../../errors.ts";
import { collect, commaSeparated, parseDurationMs } from "../../flags.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { eventsOption, showNotices, warningOf } from "../../output/events.ts";
import { printable } from "../../output/table.ts";

/** How often to print a progress line if the output is not a terminal. */
const lineIntervalMs = 10_000;

function parseTtlMs(text: string): number {
  const ttlMs = /^\d+d$/.test(text) ? Number.parseInt(text, 10) * 86_400_000 : parseDurationMs(text);
  if (ttlMs < 1000 || ttlMs > 3650 * 86_400_000) throw new InvalidArgumentError("It must be between 1s and 3650d.");
  return Math.round(ttlMs);
}

export function define(cli: Cli) {
  return new Command()
    .description(
      "Back up an app or a namespace, and restore it as an isolated copy. The copy cannot reach other apps, the servers or the internet",
    )
    .argument(
      "<app>",
      "App or namespace to copy. Write namespace/NAME for a whole namespace that is named after its app",
    )
    .argument("<new>", "Name of the fork, which is a new namespace")
    .option(
      "--at <time>",
      "Use the last backup up to this time, date or age, such as 2026-11-23T12:00:00Z or 2d. A database with continuous backups gets that very second (default: take a backup)",
      (text) => parsePointInTime(text, cli.env.clock.now()),
    )
    .option("--no-data", "Start with empty volumes. This needs no backup destination")
    .option("--kept", "Use the data that a lost server has kept after a failover, to read the writes that were lost")
    .option(
      "--host <hostname>",
      'Serve the fork at HOSTNAME or SERVICE:PORT=HOSTNAME, with TLS and a generated password. "auto" gives an automatic name. Can be repeated',
      collect,
    )
    .option("--public", "Serve --host without a password")
    .addOption(
      new Option("--tls <mode>", "Choose the CA for --host (default: the original's, or auto)").choices(tlsModes),
    )
    .option(
      "--allow-egress <destination>",
      "Let the fork reach this address, CIDR or hostname, with an optional :PORT. Can be repeated",
      commaSeparated,
    )
    .option("--ttl <duration>", "Delete the fork after this time, such as 12h or 7d (default: never)", parseTtlMs)
    .option("--ignore-memory", "Fork even if the nodes seem to have too little free memory")
    .option(
      "--timeout <duration>",
      "Wait this long for the fork's services to start; 0 does not wait (default: 2m)",
      parseDurationMs,
    )
    .addOption(eventsOption("forked"))
    .addHelpText(
      "after",
      "\nExamples:\n  wherry fork shop shop-test --host test.example.com --ttl 2d\n  wherry fork shop last-week --at 7d\n  wherry deploy -n shop-test",
    )
    .action(async (app, name, flags) => {
      const { at, data, host: hosts, tls, allowEgress, ttl: ttlMs, timeout = 120_000 } = flags;
      if (at !== undefined && !data)
        throw new UsageError("--at chooses a backup, so it cannot be combined with --no-data");
      if (flags.kept && (at !== undefined || !data))
        throw new UsageError(`--kept chooses the data, so it cannot be combined with ${data ? "--at" : "--no-data"}`);
      if (hosts === undefined && (flags.public || tls))
        throw new UsageError(`${flags.public ? "--public" : "--tls"} applies only to a domain: add one with --host`);
      rejectEmptyNamespace(cli.flags);
      const fork = await create(cli, {
        ...(await findOriginal((await cli.session()).api, app, cli.flags.namespace)),
        name,
        purpose: "fork",
        hosts,
        tls,
        allowEgress,
        ttlMs,
        isPublic: flags.public,
        ignoresMemory: flags.ignoreMemory,
        data: at === undefined ? (flags.kept ? "kept" : data ? "new-backup" : "none") : { at: rfc3339(at) },
      });
      for (const warning of fork.warnings) await showNotices(cli, noteOf`ForkNote: ${printable(warning)}`);
      cli.events?.setResult({ app, namespace: name, urls: [...fork.urls] });
      await cli.print(`Forked ${app} as ${name}. To work in it, add -n ${name} to a command`);
      for (const url of fork.urls) await cli.print(url);
      if (fork.password !== undefined)
        await (cli.events?.emit({
          type: "login",
          url: fork.urls[0],
          values: { User: forkUser, Password: fork.password },
        }) ?? cli.print(`User: ${forkUser}\nPassword: ${fork.password}`));
      if (timeout > 0) await waitUntilStarted(cli, name, timeout, data);
    });
}

async function create(cli: Cli, request: ForkRequest): Promise<CreatedFork> {
  const { api } = await cli.session();
  const { terminal, clock } = cli.env;
  const interrupted = new AbortController();
  let uid: string | undefined;
  let lastPrintedMs = clock.monotonicMs();
  const clearLine = terminal.outputIsTerminal ? "\r\u001b[K" : "";
  const show = async (event: ForkEvent) => {
    if (event.type === "started") uid = event.uid;
    if (event.type === "line") await cli.warn(clearLine + printable(event.text));
    if (event.type !== "progress") return;
    if (terminal.outputIsTerminal) return terminal.writeError(clearLine + printable(event.text));
    if (clock.monotonicMs() - lastPrintedMs < lineIntervalMs) return;
    lastPrintedMs = clock.monotonicMs();
    await cli.warn(printable(event.text));
  };
  const stopHandling = cli.env.onSignal?.(["SIGINT", "SIGTERM", "SIGHUP"], () => interrupted.abort());
  try {
    return await requestFork(api, request, show, interrupted.signal).finally(() => {
      stopHandling?.();
      return clearLine && terminal.writeError(clearLine);
    });
  } catch (error) {
    if (error instanceof ForkFailed) throw error;
    // The server does the same when it notices, but the name is to be free when this command ends.
    const deleted = uid === undefined ? Promise.resolve() : deleteFork({ api, clock }, request.name, uid);
    const isGone = await deleted.then(
      () => true,
      () => false,
    );
    if (!interrupted.signal.aborted) throw error;
    const cause = `Interrupted. The unfinished fork ${isGone ? "was" : "is being"} deleted, and the original is unchanged.`;
    await cli.warn(cause);
    throw withFailure(new ExitError(130), { code: "Interrupted", cause });
  }
}

/** A fork that does not start is still a success, because it can be inspected and deployed to. */
async function waitUntilStarted(cli: Cli, namespace: string, timeoutMs: number, hasData: boolean): Promise<void> {
  const { api } = await cli.session();
  const { objects, baseline } = await readCopy(api, namespace);
  const { own, warnings } = await judgeCopy(
    { api, clock: cli.env.clock, report: () => undefined },
    { objects, baseline: hasData ? baseline : noBaseline, timeoutMs, servesForMs: 0 },
  );
  for (const text of [...warnings, ...own.map((one) => failureText(one))])
    await showNotices(cli, warningOf`TrialWarning: ${printable(text)}`);
  await warnOfRedirectsToOriginal(cli, namespace);
  const waiting = [...new Set(own.map(({ object }) => object.name))];
  if (waiting.length > 0)
    await showNotices(
      cli,
      warningOf`ForkNotReady: not ready in the fork: ${waiting.join(", ")}. A service that needs the outside world needs ${egressAdvice}. To see why: wherry why ${waiting[0]} -n ${namespace}`,
    );
}

async function warnOfRedirectsToOriginal(cli: Cli, namespace: string): Promise<void> {
  const { api } = await cli.session();
  const fork = await findFork(api, namespace);
  if (!fork?.hosts?.length) return;
  const { items } = await readAnyList(api, ingressKind, fork.origin, {});
  const originals = items.flatMap((ingress) => domainsOf({ ...ingress, kind: "Ingress" }));
  for (const { host, redirectsTo = "" } of await readDomainChecks(api, namespace, { isFresh: true }))
    if (originals.includes(redirectsTo))
      await showNotices(
        cli,
        warningOf`RedirectsToOriginal: ${host} sends its visitors to production, at ${redirectsTo}. Before you use the fork, change the app's own address in its variables or data`,
      );
}
