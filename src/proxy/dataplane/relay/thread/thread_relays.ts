/**
 * Lets the main thread control the worker thread that forwards Service traffic in userspace. The worker runs relays:
 * each relay is a listening socket with its load balancer. DESIGN.md explains why the worker exists.
 */

import { MessageChannel, type MessagePort, Worker } from "node:worker_threads";
import type { Clock } from "../../../../env/clock.ts";
import { abi } from "../../../../env/real/linux_abi.ts";
import type { LiveRelay, RelayAddress, RelayTargets, TcpRelays } from "../relays.ts";
import type { SharedBudget } from "../shared_budget.ts";
import type { ThreadCommand, ThreadResponse, ThreadSetup } from "./commands.ts";
import { lastError, libc } from "./system_calls.ts";

export interface ThreadOptions {
  /** The path of Wherry's main module. The worker runs this module with the hidden command `relay-thread`. */
  readonly entry: string;
  readonly clock: Clock;
  readonly budget: SharedBudget;
  /** Called if the thread dies after it has started. Its sockets are then orphaned, so the process must exit. */
  readonly onFailure: (error: Error) => void;
}

export class ThreadRelays implements TcpRelays {
  readonly #clock: Clock;
  readonly #port: MessagePort;
  readonly #wakeFd = libc.eventfd(0, abi.EFD_NONBLOCK | abi.EFD_CLOEXEC);
  readonly #pendingResponses: PromiseWithResolvers<number>[] = [];
  #nextRelayId = 0;
  #onFailure: ThreadOptions["onFailure"] | undefined;
  #exitError: Error | undefined;

  /** Starts the thread, and resolves when it accepts commands. */
  static async start(options: ThreadOptions): Promise<ThreadRelays> {
    const relays = new ThreadRelays(options);
    // Send "abort" as a ping: the response shows that the thread is ready. The command has no effect, because a new
    // thread has no connections to abort.
    await relays.#request({ type: "abort" });
    relays.#onFailure = options.onFailure;
    return relays;
  }

  private constructor({ entry, clock, budget: { totalLimit, counts } }: ThreadOptions) {
    if (this.#wakeFd < 0) throw lastError("create an eventfd");
    this.#clock = clock;
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    port1.on("message", (response: ThreadResponse) => {
      const pending = this.#pendingResponses.shift();
      if ("error" in response) pending?.reject(new Error(response.error));
      else pending?.resolve(response.value);
    });
    const workerData: ThreadSetup = { port: port2, wakeFd: this.#wakeFd, budget: { limit: totalLimit, counts } };
    // Without Bun's `smol` option, the thread would accumulate 32 MB of garbage before the first collection.
    const options = { argv: ["relay-thread"], workerData, transferList: [port2], smol: true };
    const worker = new Worker(entry, options);
    worker.on("error", (error) => this.#handleExit(new Error("The proxy's thread has failed", { cause: error })));
    worker.on("exit", (code) => this.#handleExit(new Error(`The proxy's thread exited with status ${code}`)));
  }

  #handleExit(error: Error): void {
    if (this.#exitError !== undefined) return;
    this.#exitError = error;
    this.#port.close();
    libc.close(this.#wakeFd);
    for (const pending of this.#pendingResponses.splice(0)) pending.reject(error);
    this.#onFailure?.(error);
  }

  #request(command: ThreadCommand): Promise<number> {
    if (this.#exitError !== undefined) return Promise.reject(this.#exitError);
    const pending = Promise.withResolvers<number>();
    this.#pendingResponses.push(pending);
    this.#port.postMessage(command);
    libc.eventfd_write(this.#wakeFd, 1);
    return pending.promise;
  }

  async open(bind: RelayAddress, targets: RelayTargets): Promise<LiveRelay> {
    const relayId = this.#nextRelayId++;
    return {
      port: await this.#request({ type: "open", relay: relayId, bind, targets }),
      setTargets: async (next) => {
        // The worker responds with the time since its load balancer last picked an endpoint. Convert that duration to a
        // timestamp on this thread's clock.
        const msSinceLastPick = await this.#request({ type: "setTargets", relay: relayId, targets: next });
        return this.#clock.monotonicMs() - msSinceLastPick;
      },
      stop: () => this.#requestIgnoringErrors({ type: "stop", relay: relayId }),
    };
  }

  abort(): Promise<void> {
    return this.#requestIgnoringErrors({ type: "abort" });
  }

  /** Resets every connection, and stops the thread. */
  shutDown(): Promise<void> {
    this.#onFailure = undefined;
    return this.#requestIgnoringErrors({ type: "exit" });
  }

  /** Sends a command and ignores failures, because a dead thread has nothing left to stop. */
  async #requestIgnoringErrors(command: ThreadCommand): Promise<void> {
    await this.#request(command).catch(() => undefined);
  }
}
