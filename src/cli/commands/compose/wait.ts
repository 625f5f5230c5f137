import { podKind } from "../../../kinds/core/pod.ts";
import type { Cli } from "../../cli.ts";
import { waitForObject } from "../../client/wait_for_object.ts";
import {
  type Container,
  containerOf,
  findServices,
  listContainers,
  listOneOffContainers,
} from "../../compose/containers.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { takeDown } from "../../compose/take_down.ts";
import { findTarget, type TargetProject } from "../../compose/target.ts";
import { ExitError } from "../../errors.ts";

/**
 * The exit code on timeout, as in timeout(1). It is not 1, so that scripts can tell a timeout from a failed container.
 */
const timeoutExitCode = 124;

export function define(cli: Cli) {
  return composeCommand("Wait until the containers of services exit, and exit with the last one's code")
    .argument("[service...]", "Services to wait for (default: all)")
    .option("--down-project", "Then remove the project's services, as down does")
    .option(
      "--timeout <seconds>",
      "Exit with 124 if a container still runs after this time (default: no limit)",
      parseCount,
    )
    .addHelpText("after", "\nExample:\n  wherry compose wait migrate")
    .action(async (serviceArguments, flags) => {
      const target = await findTarget(cli, flags);
      const { selected } = await findServices(cli, target, serviceArguments);
      const selectedContainers = [
        ...(await listContainers(cli, target)),
        ...(await listOneOffContainers(cli, target)),
      ].filter(({ name }) => serviceArguments.length === 0 || selected.has(name));
      const active = selectedContainers.filter(({ state }) => state !== "exited");
      const awaitedContainers =
        active.length > 0 ? active : selectedContainers.toSorted((a, b) => a.sinceMs - b.sinceMs);
      if (awaitedContainers.length === 0) throw new Error(`no containers for project "${target.name}"`);
      const timeoutMs = (flags.timeout || Number.POSITIVE_INFINITY) * 1000;
      const stillRunning: string[] = [];
      let code = 0;
      await Promise.all(
        awaitedContainers.map(async (container) => {
          const exit = await waitForExit(cli, target, container, timeoutMs);
          if (exit === undefined) return void stillRunning.push(container.name);
          code = exit.code;
          await cli.print(`container "${exit.id}" exited with status code ${exit.code}`);
        }),
      );
      if (stillRunning.length > 0) {
        await cli.warn(
          `error: still running after ${flags.timeout} s: ${[...new Set(stillRunning)].sort().join(", ")}. Nothing was stopped`,
        );
        throw new ExitError(timeoutExitCode);
      }
      if (flags.downProject) await takeDown(cli, target, { services: [], removesOrphans: true });
      if (code !== 0) throw new ExitError(code);
    });
}

/** Waits for the container to exit. Resolves to undefined after the timeout. */
async function waitForExit(cli: Cli, { namespace }: TargetProject, initial: Container, timeoutMs: number) {
  const { name, uid } = initial.pod.metadata;
  const hasExited = ({ state, restarts, exitCode }: Container) =>
    exitCode !== undefined && (state === "exited" || state === "restarting" || restarts > initial.restarts);
  let latest = initial;
  const isDone =
    hasExited(initial) ||
    (await waitForObject(cli, { kind: podKind, namespace, name }, timeoutMs, (found) => {
      if (found?.metadata?.uid !== uid) return true;
      // Safe cast: the server has validated the pod.
      latest = containerOf(found as unknown as Container["pod"], initial.name, initial.index);
      return hasExited(latest);
    }));
  if (!isDone) return undefined;
  if (!hasExited(latest)) throw new Error(`the pod ${name} was deleted before it reported an exit code`);
  return { id: initial.id || latest.id, code: latest.exitCode ?? 0 };
}
