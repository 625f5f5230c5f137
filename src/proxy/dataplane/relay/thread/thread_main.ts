/** The thread's entry point. It runs the same relays as the main thread, on its own sockets and event loop. */
import { receiveMessageOnPort, workerData } from "node:worker_threads";
import type { Clock } from "../../../../env/clock.ts";
import { describeError } from "../../../../env/log.ts";
import { type LiveRelay, LocalTcpRelays } from "../relays.ts";
import { SharedBudget } from "../shared_budget.ts";
import type { ThreadCommand, ThreadResponse, ThreadSetup } from "./commands.ts";
import { EventLoop } from "./event_loop.ts";
import { lastError } from "./system_calls.ts";
import { epollTcp } from "./tcp_epoll.ts";

/** The maximum timeout of epoll_wait. */
const foreverMs = 2 ** 31 - 1;
const restMs = 10_000;

/**
 * Collects garbage once when the thread becomes idle, because the runtime does not while nothing is allocated. Returns
 * a function to call after each piece of work.
 */
function collectAtRest(clock: Clock): () => void {
  let state: "resting" | "working" | "pausing" = "resting";
  const look = () => {
    state = state === "working" ? "pausing" : "resting";
    if (state === "resting") Bun.gc(true);
    else clock.schedule(restMs, look);
  };
  return () => {
    if (state === "resting") clock.schedule(restMs, look);
    state = "working";
  };
}

export async function runRelayThread(): Promise<void> {
  const setup: ThreadSetup | null = workerData;
  if (setup === null) throw new Error("wherry relay-thread is internal: only the proxy can start it");
  const { port, bell, budget } = setup;
  const loop = new EventLoop();
  const relays = new LocalTcpRelays(epollTcp(loop), loop, new SharedBudget(budget.limit, budget.counts, "thread"));
  const live = new Map<number, LiveRelay>();
  let hasRung = true;
  const happened = () => {
    hasRung = true;
  };
  if (!loop.watch(bell, { happened })) throw lastError("wait for commands");

  const execute = async (command: ThreadCommand): Promise<number> => {
    switch (command.type) {
      case "open": {
        const relay = await relays.open(command.bind, command.targets);
        live.set(command.relay, relay);
        return relay.port;
      }
      case "setTargets": {
        const chosenMs = await live.get(command.relay)?.setTargets(command.targets);
        return loop.monotonicMs() - (chosenMs ?? Number.NEGATIVE_INFINITY);
      }
      case "stop":
        await live.get(command.relay)?.stop();
        live.delete(command.relay);
        return 0;
      case "abort":
      case "end":
        await relays.abort();
        return 0;
    }
  };
  const nextCommand = (): ThreadCommand | undefined => receiveMessageOnPort(port)?.message;

  const worked = collectAtRest(loop);
  while (true) {
    for (let command = hasRung ? nextCommand() : undefined; command !== undefined; command = nextCommand()) {
      const answer: ThreadResponse = await execute(command).then(
        (value) => ({ value }),
        (error: unknown) => ({ error: describeError(error) }),
      );
      port.postMessage(answer);
      if (command.type === "end") return loop.close();
    }
    hasRung = false;
    if (loop.turn(foreverMs)) worked();
    // Let queued microtasks run.
    await undefined;
  }
}
