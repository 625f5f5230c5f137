/**
 * The main thread's handle on the thread that forwards Services in userspace. DESIGN.md explains why that thread
 * exists.
 */

import { MessageChannel, type MessagePort, Worker } from "node:worker_threads";
import type { Clock } from "../../../../env/clock.ts";
import { abi } from "../../../../env/real/linux_abi.ts";
import type { LiveRelay, RelayAddress, RelayTargets, TcpRelays } from "../relays.ts";
import type { SharedBudget } from "../shared_budget.ts";
import type { ThreadCommand, ThreadResponse, ThreadSetup } from "./commands.ts";
import { lastError, system } from "./system_calls.ts";

export interface ThreadOptions {
  /** The executable's entry point, which implements the hidden command `relay-thread`. */
  readonly entry: string;
  readonly clock: Clock;
  readonly budget: SharedBudget;
  /** Called if the thread dies after it has started. Its sockets are then orphaned, so the process must exit. */
  readonly failed: (error: Error) => void;
}

export class ThreadRelays implements TcpRelays {
  readonly #clock: Clock;
  readonly #port: MessagePort;
  readonly #bell = system.eventfd(0, abi.EFD_NONBLOCK | abi.EFD_CLOEXEC);
  readonly #waiting: PromiseWithResolvers<number>[] = [];
  #count = 0;
  #failed: ThreadOptions["failed"] | undefined;
  #death: Error | undefined;

  /** Resolves when the thread accepts commands. */
  static async start(options: ThreadOptions): Promise<ThreadRelays> {
    const relays = new ThreadRelays(options);
    await relays.#ask({ type: "abort" });
    relays.#failed = options.failed;
    return relays;
  }

  private constructor({ entry, clock, budget: { total, counts } }: ThreadOptions) {
    if (this.#bell < 0) throw lastError("create an eventfd");
    this.#clock = clock;
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    port1.on("message", (answer: ThreadResponse) => {
      const asked = this.#waiting.shift();
      if ("error" in answer) asked?.reject(new Error(answer.error));
      else asked?.resolve(answer.value);
    });
    const workerData: ThreadSetup = { port: port2, bell: this.#bell, budget: { limit: total, counts } };
    // Without Bun's `smol` option, the thread would accumulate 32 MB of garbage before the first collection.
    const options = { argv: ["relay-thread"], workerData, transferList: [port2], smol: true };
    const worker = new Worker(entry, options);
    worker.on("error", (error) => this.#died(new Error("The proxy's thread has failed", { cause: error })));
    worker.on("exit", (code) => this.#died(new Error(`The proxy's thread exited with status ${code}`)));
  }

  #died(error: Error): void {
    if (this.#death !== undefined) return;
    this.#death = error;
    this.#port.close();
    system.close(this.#bell);
    for (const asked of this.#waiting.splice(0)) asked.reject(error);
    this.#failed?.(error);
  }

  #ask(command: ThreadCommand): Promise<number> {
    if (this.#death !== undefined) return Promise.reject(this.#death);
    const asked = Promise.withResolvers<number>();
    this.#waiting.push(asked);
    this.#port.postMessage(command);
    system.eventfd_write(this.#bell, 1);
    return asked.promise;
  }

  async open(bind: RelayAddress, targets: RelayTargets): Promise<LiveRelay> {
    const relay = this.#count++;
    return {
      port: await this.#ask({ type: "open", relay, bind, targets }),
      setTargets: async (next) => {
        const agoMs = await this.#ask({ type: "setTargets", relay, targets: next });
        return this.#clock.monotonicMs() - agoMs;
      },
      stop: () => this.#tell({ type: "stop", relay }),
    };
  }

  abort(): Promise<void> {
    return this.#tell({ type: "abort" });
  }

  /** Resets every connection, and stops the thread. */
  end(): Promise<void> {
    this.#failed = undefined;
    return this.#tell({ type: "end" });
  }

  /** Sends a command and ignores failures, because a dead thread has nothing left to stop. */
  async #tell(command: ThreadCommand): Promise<void> {
    await this.#ask(command).catch(() => undefined);
  }
}
