/** Runs `wherry compose up` without -d: prints the logs while the services run, and stops the services on Ctrl-C. */
import type { Cli } from "../cli.ts";
import { ExitError } from "../errors.ts";
import { type Container, findServices, listContainers } from "./containers.ts";
import { haveAllExited } from "./lifecycle.ts";
import { type LogOptions, LogPrinter } from "./log_lines.ts";
import { stopOrStartServices } from "./stop_start.ts";
import type { TargetProject } from "./target.ts";

export interface AttachOptions {
  /** The Kubernetes object names of the services to stop when the command ends. */
  readonly services: readonly string[];
  /** The Kubernetes object names of the services whose logs are printed. */
  readonly loggedServices: readonly string[];
  readonly logs: LogOptions;
  readonly abortOn: "exit" | "failure" | undefined;
  readonly exitCodeFrom: string | undefined;
}

const sigintExitCode = 130;

/**
 * Calls `start` to apply the project, and streams the logs until the services exit or the user presses Ctrl-C. If
 * `start` fails, the services that have already started keep running, as in Docker Compose.
 */
export async function runAttached<T>(
  cli: Cli,
  target: TargetProject,
  options: AttachOptions,
  start: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { services, abortOn, exitCodeFrom } = options;
  const { composeNameOf } = await findServices(cli, target, []);
  const previouslyStoppedIds = (await listContainers(cli, target))
    .filter(({ state }) => state !== "running")
    .map(({ id }) => id);
  const interrupt = new AbortController();
  const cancellation = new AbortController();
  // Remove the handler on the first signal, so that a second Ctrl-C exits immediately.
  const stopListening = cli.env.onSignal?.(["SIGINT", "SIGTERM"], () => {
    stopListening?.();
    interrupt.abort();
  });
  const selected = new Set(options.loggedServices);
  const printer = new LogPrinter(
    cli,
    target,
    { composeNameOf, selected },
    { ...options.logs, sinceMs: cli.env.clock.now() },
  );
  printer.ignore(previouslyStoppedIds);
  const exitCodes = new Map<string, number>();
  let containerThatCausedAbort: Container | undefined;
  let isStarted = false;
  const shouldStop = async (containers: readonly Container[]) => {
    const exited = containers.filter(
      ({ state, id }) => /^(exited|restarting)$/.test(state) && !previouslyStoppedIds.includes(id),
    );
    for (const { name, exitCode = 0 } of exited.filter(({ pod }) => !pod.metadata.deletionTimestamp))
      exitCodes.set(name, exitCode);
    if (abortOn !== undefined)
      containerThatCausedAbort = exited.find(
        ({ pod, exitCode }) => !pod.metadata.deletionTimestamp && (abortOn === "exit" || exitCode !== 0),
      );
    if (interrupt.signal.aborted || containerThatCausedAbort !== undefined) return true;
    return isStarted && selected.size > 0 && haveAllExited(cli, target, selected, containers);
  };
  const starting = start(AbortSignal.any([interrupt.signal, cancellation.signal])).then((result) => {
    isStarted = true;
    return result;
  });
  const following = printer.follow(shouldStop, cancellation.signal);
  try {
    await Promise.race([following, starting.then(() => following)]).catch((error: unknown) => {
      if (!interrupt.signal.aborted) throw error;
    });
  } finally {
    cancellation.abort();
    stopListening?.();
  }
  // Wait for `start` to finish before stopping the services. Otherwise it could start a service after the stop.
  await starting.catch(() => undefined);
  if (!interrupt.signal.aborted && containerThatCausedAbort === undefined) return starting;
  await cli.warn(
    containerThatCausedAbort
      ? "Aborting on container exit..."
      : "Gracefully stopping... press Ctrl+C again to exit without waiting",
  );
  const { workloads } = await findServices(cli, target, []);
  const workloadsToStop = workloads.filter(({ name }) => services.includes(name));
  await stopOrStartServices(cli, target, { action: "stop", workloads: workloadsToStop });
  if (containerThatCausedAbort === undefined) throw new ExitError(sigintExitCode);
  // If the service did not exit by itself, report 143, the exit code for SIGTERM.
  throw new ExitError(exitCodes.get(exitCodeFrom ?? containerThatCausedAbort.name) ?? 143);
}
