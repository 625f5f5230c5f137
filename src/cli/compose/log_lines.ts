/** Prints the logs of a project's containers, and prefixes each line with the service name. */

import { objectName } from "../../apps/compose/project/names.ts";
import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { readLines } from "../../client/rest/watch.ts";
import { rfc3339, sleep, withinTime } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { BrokenPipe } from "../../env/terminal.ts";
import { logRemovedText } from "../../kinds/core/pod/waiting_container.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isUnwritten } from "../../wherry_api/metrics/logs.ts";
import type { Cli } from "../cli.ts";
import { ExitError } from "../errors.ts";
import { gapText, searchLogs } from "../output/log_search.ts";
import { type Container, listContainers, type ServiceSelection } from "./containers.ts";
import { haveAllExited } from "./lifecycle.ts";
import type { TargetProject } from "./target.ts";

export interface LogOptions {
  readonly hasPrefix: boolean;
  readonly hasColor: boolean;
  readonly hasTimestamps: boolean;
  readonly tail?: number | undefined;
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  /** The replica number whose logs are printed (default: all replicas). */
  readonly index?: number | undefined;
  /** Prints the run before the last restart, of the containers that have one. */
  readonly isPrevious?: boolean | undefined;
  readonly limitBytes?: number | undefined;
}

const pollMs = 500;
const gapPollMs = 10_000;
const gapTimeoutMs = 5000;
const colors = [36, 33, 32, 35, 34];

/** Pads the fraction of a timestamp to nine digits, so that timestamps can be compared as strings. */
const padTimestamp = (time: string) => time.replace(/(?:\.(\d+))?Z$/, (_, digits = "") => `.${digits.padEnd(9, "0")}Z`);

/** The container has run, so its node rejects the request only if it no longer has the container. */
const isLogRemoved = ({ pod }: Container, error: unknown) =>
  (error instanceof StatusError && error.code === 400) || pod.status.reason === "Evicted";

/** Prints the services' logs. With `follows`, returns only when they have all exited. */
export async function printServiceLogs(
  cli: Cli,
  target: TargetProject,
  services: ServiceSelection,
  options: LogOptions & { readonly follows: boolean },
): Promise<void> {
  const { clock } = cli.env;
  const printer = new LogPrinter(cli, target, services, options);
  const untilMs = options.untilMs ?? Number.POSITIVE_INFINITY;
  if (!options.follows || untilMs < clock.now()) {
    const isComplete = await printer.printAll();
    await printer.noteGaps();
    if (isComplete || options.follows) return;
    throw new ExitError(1);
  }
  const cancellation = new AbortController();
  const { signal } = cancellation;
  const noteGaps = async () => {
    for (await sleep(clock, 4 * pollMs, signal); !signal.aborted; await sleep(clock, gapPollMs, signal))
      await printer.noteGaps({ follows: true });
  };
  noteGaps().catch(() => undefined);
  await printer
    .follow(
      async (containers) => clock.now() > untilMs || haveAllExited(cli, target, services.selected, containers),
      signal,
    )
    .finally(() => cancellation.abort());
}

export class LogPrinter {
  readonly #cli: Cli;
  readonly #target: TargetProject;
  readonly #services: Pick<ServiceSelection, "composeNameOf" | "selected">;
  readonly #options: LogOptions;
  /** The timestamp of the last printed line, by container ID. An interrupted stream resumes from there. */
  readonly #lastTimestamps = new Map<string, string>();
  readonly #streams = new Map<string, Promise<void>>();
  /** The IDs of exited containers whose logs have been read to the end. */
  readonly #finished = new Set<string>();
  #failure: unknown;
  /** The earliest time that has been printed, and whose gaps have not been looked for. */
  #uncheckedMs = Number.POSITIVE_INFINITY;
  /** The end of the last gap that was noted, by node. An open gap was noted without its end. */
  readonly #noted = new Map<string | undefined, { readonly toMs: number; readonly isOpen: boolean }>();

  constructor(
    cli: Cli,
    target: TargetProject,
    services: Pick<ServiceSelection, "composeNameOf" | "selected">,
    options: LogOptions,
  ) {
    this.#cli = cli;
    this.#target = target;
    this.#services = services;
    this.#options = options;
  }

  async #listSelectedContainers(): Promise<Container[]> {
    const { index, isPrevious } = this.#options;
    const all = await listContainers(this.#cli, this.#target);
    return all
      .filter(({ restarts }) => !isPrevious || restarts > 0)
      .filter(
        (container) => this.#services.selected.has(container.name) && (index ?? container.index) === container.index,
      );
  }

  /** Excludes these container IDs from `follow`. */
  ignore(ids: readonly string[]): void {
    for (const id of ids) this.#finished.add(id);
  }

  /** Prints the existing logs. Resolves to false if the logs of a container cannot be read. */
  async printAll(): Promise<boolean> {
    let isComplete = true;
    for (const container of (await this.#listSelectedContainers()).filter(({ id }) => id !== ""))
      await this.#printLogs(container, { tail: this.#options.tail, follow: false }).catch((error: unknown) => {
        if (error instanceof BrokenPipe) throw error;
        if (isLogRemoved(container, error)) return this.#noteRemovedLog(container);
        isComplete = false;
        return this.#cli.warn(`error: cannot read the logs of ${this.#label(container)}: ${describeError(error)}`);
      });
    return isComplete;
  }

  /** Names the periods among the printed lines that Docker could not write. */
  async noteGaps({ follows = false } = {}): Promise<void> {
    const { clock } = this.#cli.env;
    const { api } = await this.#cli.session();
    const { name, namespace } = this.#target;
    const sinceMs = Math.min(this.#uncheckedMs, this.#options.sinceMs ?? Number.POSITIVE_INFINITY, clock.now());
    const period = { sinceMs, untilMs: this.#options.untilMs };
    this.#uncheckedMs = clock.now() - gapPollMs;
    const search = { namespace, app: objectName(name), ...period, gapsOnly: true, limit: 1 };
    const page = await withinTime(
      clock,
      gapTimeoutMs,
      searchLogs(api, search).catch(() => undefined),
    );
    for (const gap of page?.gaps.filter(isUnwritten) ?? []) {
      const { fromMs = 0, toMs = 0, node } = gap;
      const noted = this.#noted.get(node) ?? { toMs: -1, isOpen: false };
      if (toMs <= noted.toMs) continue;
      const isNoted = noted.isOpen && fromMs <= noted.toMs;
      // A recent gap may still grow, because the node joins those that are less than a minute apart.
      const isOpen = isNoted || (follows && toMs > clock.now() - 60_000);
      this.#noted.set(node, { toMs, isOpen });
      if (!isNoted) await this.#cli.warn(gapText({ ...gap, toMs: isOpen ? undefined : toMs }));
    }
  }

  /**
   * Follows the logs of all containers, including containers that start later, until `signal` is aborted or
   * `shouldStop` returns true. Reconnects if the server restarts.
   */
  async follow(shouldStop: (containers: readonly Container[]) => Promise<boolean>, signal: AbortSignal): Promise<void> {
    const { clock } = this.#cli.env;
    let tail = this.#options.tail;
    let containers = await this.#listSelectedContainers();
    let isUnreachable = false;
    while (!signal.aborted) {
      for (const container of containers) this.#attach(container, tail, signal);
      tail = undefined;
      if (this.#failure !== undefined) throw this.#failure;
      try {
        if (await shouldStop(containers)) break;
        await sleep(clock, pollMs, signal);
        containers = await this.#listSelectedContainers();
        isUnreachable = false;
      } catch (error) {
        if (error instanceof StatusError && (error.code === 401 || error.code === 403)) throw error;
        if (!isUnreachable) await this.#cli.warn(`cannot list the containers; retrying: ${describeError(error)}`);
        isUnreachable = true;
        await sleep(clock, 4 * pollMs, signal);
      }
    }
    // Wait up to ten seconds for the remaining log lines of exited containers.
    const exited = containers.filter(({ state }) => state !== "running");
    await Promise.race([Promise.all(exited.map(({ id }) => this.#streams.get(id))), sleep(clock, 10_000, signal)]);
  }

  #attach(container: Container, tail: number | undefined, signal: AbortSignal): void {
    const { id, state, exitCode } = container;
    if (id === "" || this.#streams.has(id) || this.#finished.has(id)) return;
    const hasExited = state === "exited" || state === "restarting";
    const isResumed = this.#lastTimestamps.has(id);
    // With --tail 0, record the current time as the resume point, so that a reopened stream prints no older lines.
    if (tail === 0)
      this.#lastTimestamps.set(id, new Date(this.#cli.env.clock.now()).toISOString().replace("Z", "000000Z"));
    const stream = this.#printLogs(container, { tail: isResumed ? undefined : tail, follow: !hasExited }, signal)
      .then(async () => {
        if (!hasExited) return;
        this.#finished.add(id);
        await this.#cli.print(`${this.#label(container)} exited with code ${exitCode}`);
      })
      .catch(async (error: unknown) => {
        // Only a broken output pipe is fatal. Other failures are retried at the next poll.
        if (error instanceof BrokenPipe) this.#failure = error;
        else if (hasExited && isLogRemoved(container, error)) await this.#noteRemovedLog(container);
      })
      .finally(() => this.#streams.delete(id));
    this.#streams.set(id, stream);
  }

  async #noteRemovedLog(container: Container): Promise<void> {
    this.#finished.add(container.id);
    await this.#cli.warn(`note: the log of ${this.#label(container)} ${logRemovedText}`);
  }

  #label({ name, index }: Container): string {
    return `${this.#services.composeNameOf(name)}-${index}`;
  }

  #prefix(container: Container): string {
    const { hasPrefix, hasColor } = this.#options;
    if (!hasPrefix) return "";
    const names = [...this.#services.selected];
    const width = Math.max(...names.map((name) => this.#services.composeNameOf(name).length + 2));
    const text = `${this.#label(container).padEnd(width)}  | `;
    return hasColor ? `\u001b[${colors[names.indexOf(container.name) % colors.length]}m${text}\u001b[0m` : text;
  }

  async #printLogs(
    container: Container,
    { tail, follow }: { readonly tail: number | undefined; readonly follow: boolean },
    signal?: AbortSignal,
  ): Promise<void> {
    const { api } = await this.#cli.session();
    const { sinceMs, untilMs, hasTimestamps, isPrevious: previous, limitBytes } = this.#options;
    const resumeTimestamp = this.#lastTimestamps.get(container.id);
    const fromMs = resumeTimestamp === undefined ? sinceMs : Date.parse(resumeTimestamp);
    const path = resourcePath(podKind, this.#target.namespace, container.pod.metadata.name, "log");
    const sinceTime = fromMs === undefined ? undefined : rfc3339(fromMs);
    const range = { tailLines: tail, sinceTime, previous, limitBytes };
    const search = query({ container: container.name, follow, timestamps: true, ...range });
    const prefix = this.#prefix(container);
    for await (const line of readLines(
      await api.stream({ method: "GET", path, accept: "*/*", query: search }, signal),
    )) {
      const [, stamp = "", text = line] = /^(\d{4}-\S+Z) (.*)$/s.exec(line) ?? [];
      const time = padTimestamp(stamp);
      if (stamp !== "") {
        if ((resumeTimestamp !== undefined && time <= resumeTimestamp) || Date.parse(stamp) < (sinceMs ?? 0)) continue;
        if (untilMs !== undefined && Date.parse(stamp) > untilMs) return;
        this.#lastTimestamps.set(container.id, time);
        this.#uncheckedMs = Math.min(this.#uncheckedMs, Date.parse(stamp));
      }
      await this.#cli.print(`${prefix}${hasTimestamps ? `${time} ` : ""}${text}`);
    }
  }
}
