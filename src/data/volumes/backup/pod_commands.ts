/** Runs a backup hook in a pod's container: the pre-backup, post-backup or dump command from the pod's annotations. */

import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { CommandBudget } from "./command_budget.ts";
import type { CommandName, PodSettings } from "./pod_settings.ts";

export interface CommandDependencies {
  readonly runtime: Pick<ContainerRuntime, "list" | "exec">;
}

const maxStderrChars = 300;

/** Yields the command's standard output, and throws at the end unless the command succeeded in time. */
export async function* commandOutput(
  { runtime }: CommandDependencies,
  pod: PodSettings,
  name: CommandName,
  budget: CommandBudget,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const commandError = (reason: string) => new BackupError(`the ${name} command of pod ${pod.name} ${reason}`);
  const budgetProblem = budget.whyExhausted();
  if (budgetProblem !== undefined) throw commandError(budgetProblem);
  const container = (await runtime.list()).containers.find(
    (each) => each.pod.uid === pod.uid && each.name === pod.container && each.state === "running",
  );
  if (container === undefined) throw commandError(`cannot run, because the container ${pod.container} is not running`);
  signal?.throwIfAborted();
  const stream = await runtime.exec(container.id, { command: pod.commands[name] ?? [], stdin: false, tty: false });
  const stopped = Promise.withResolvers<never>();
  stopped.promise.catch(() => undefined);
  stream.exitCode.catch(() => undefined);
  const stop = (reason: string) => {
    stopped.reject(commandError(reason));
    stream.close();
  };
  const stopBudgetTimer = budget.start(pod, stop);
  const cancel = () => {
    stopBudgetTimer();
    stop("was cancelled");
  };
  signal?.addEventListener("abort", cancel);
  try {
    let stderr = "";
    try {
      for await (const { stream: from, bytes } of stream.output)
        if (from === "stdout") yield bytes;
        else stderr = (stderr + Buffer.from(bytes).toString()).slice(-maxStderrChars);
    } catch (error) {
      // If `stop` closed the stream, throw its reason (a timeout or a cancellation) instead of the resulting read
      // error.
      await Promise.race([stopped.promise, Promise.reject(error)]);
    }
    const code = await Promise.race([stopped.promise, stream.exitCode]);
    if (code !== 0)
      throw commandError(`failed with exit code ${code ?? "unknown"}${stderr ? `: ${stderr.trim()}` : ""}`);
  } finally {
    stopBudgetTimer();
    signal?.removeEventListener("abort", cancel);
    stream.close();
  }
}

export async function runCommand(...args: Parameters<typeof commandOutput>): Promise<void> {
  for await (const _ of commandOutput(...args));
}
