/** Reads the termination messages of one pod's terminated containers. */
import { abortAfter } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { containerSpec, type PodContext } from "../pod/worker_context.ts";

const maxMessageBytes = 4096;
const maxLogTailLength = 2048;
const logTimeoutMs = 10_000;

/** Returns the host path of a container's termination message file. */
export function terminationFile(podDirectory: string, container: string, attempt: number): string {
  return `${podDirectory}/containers/${container}/termination-${attempt}`;
}

export class TerminationMessages {
  readonly #podContext: PodContext;
  readonly #messages = new Map<string, string>();

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
  }

  get(containerId: string): string | undefined {
    return this.#messages.get(containerId);
  }

  forget(containerId: string): void {
    this.#messages.delete(containerId);
  }

  /** Reads the messages of the containers that have exited since the last call. */
  async read(pod: Observed<Pod>): Promise<void> {
    const { podDirectory, context } = this.#podContext;
    for (const { id, name, attempt, state, exitCode } of this.#podContext.observation().containers) {
      if (state !== "exited" || this.#messages.has(id)) continue;
      const spec = containerSpec(pod, name);
      const bytes = await context.files.readFile(terminationFile(podDirectory, name, attempt), maxMessageBytes);
      let text = bytes ? new TextDecoder().decode(bytes) : "";
      if (text === "" && spec?.terminationMessagePolicy === "FallbackToLogsOnError" && exitCode !== 0)
        text = await this.#lastLogLines(id);
      this.#messages.set(id, text);
    }
  }

  async #lastLogLines(containerId: string): Promise<string> {
    const { runtime, clock } = this.#podContext.context;
    const options = { follow: false, timestamps: false, tailLines: 80, stdout: true, stderr: true };
    const decoder = new TextDecoder();
    let text = "";
    // Use a timeout so that the pod is not blocked: Docker's response can hang if the log file is corrupt.
    const timeout = abortAfter(clock, logTimeoutMs);
    try {
      for await (const { bytes } of await runtime.logs(containerId, options, timeout.signal))
        text = (text + decoder.decode(bytes, { stream: true })).slice(-maxLogTailLength);
    } catch (error) {
      this.#podContext.log.debug("cannot read the logs of a terminated container", { error: describeError(error) });
    } finally {
      timeout.cancel();
    }
    return text;
  }
}
