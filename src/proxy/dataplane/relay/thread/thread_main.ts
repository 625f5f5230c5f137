/**
 * The entry point of the proxy's forwarding thread. The thread runs TCP relays (listening sockets that forward
 * connections to endpoints). It uses the same relay code as the main thread, but has its own sockets and event loop.
 */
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
const maxWaitMs = 2 ** 31 - 1;
const idleCheckMs = 10_000;

/**
 * Runs the garbage collector once when the thread becomes idle, because the runtime collects only when something is
 * allocated. Returns a function to call after each piece of work.
 */
function collectGarbageWhenIdle(clock: Clock): () => void {
  // The states are:
  // - "working": there has been work since the last check.
  // - "quiet": there has been no work since the last check, and another check is scheduled.
  // - "idle": a full interval has passed without work, and no check is scheduled.
  let state: "idle" | "working" | "quiet" = "idle";
  const check = () => {
    state = state === "working" ? "quiet" : "idle";
    if (state === "idle") Bun.gc(true);
    else clock.schedule(idleCheckMs, check);
  };
  return () => {
    if (state === "idle") clock.schedule(idleCheckMs, check);
    state = "working";
  };
}

export async function runRelayThread(): Promise<void> {
  const setup: ThreadSetup | null = workerData;
  if (setup === null) throw new Error("wherry relay-thread is internal: only the proxy can start it");
  const { port, wakeFd, budget } = setup;
  const loop = new EventLoop();
  const relays = new LocalTcpRelays(epollTcp(loop), loop, new SharedBudget(budget.limit, budget.counts, "worker"));
  const relaysById = new Map<number, LiveRelay>();
  let hasCommands = true;
  const handleEvents = () => {
    hasCommands = true;
  };
  if (!loop.watch(wakeFd, { handleEvents })) throw lastError("wait for commands");

  const execute = async (command: ThreadCommand): Promise<number> => {
    switch (command.type) {
      case "open": {
        const relay = await relays.open(command.bind, command.targets);
        relaysById.set(command.relay, relay);
        return relay.port;
      }
      case "setTargets": {
        const lastPickMs = await relaysById.get(command.relay)?.setTargets(command.targets);
        // Respond with the time since the load balancer last picked an endpoint. A timestamp would not work, because
        // each thread has its own clock.
        return loop.monotonicMs() - (lastPickMs ?? Number.NEGATIVE_INFINITY);
      }
      case "stop":
        await relaysById.get(command.relay)?.stop();
        relaysById.delete(command.relay);
        return 0;
      case "abort":
      case "exit":
        await relays.abort();
        return 0;
    }
  };
  const nextCommand = (): ThreadCommand | undefined => receiveMessageOnPort(port)?.message;

  const noteActivity = collectGarbageWhenIdle(loop);
  while (true) {
    for (let command = hasCommands ? nextCommand() : undefined; command !== undefined; command = nextCommand()) {
      const response: ThreadResponse = await execute(command).then(
        (value) => ({ value }),
        (error: unknown) => ({ error: describeError(error) }),
      );
      port.postMessage(response);
      if (command.type === "exit") return loop.close();
    }
    hasCommands = false;
    if (loop.runOnce(maxWaitMs)) noteActivity();
    // Let queued microtasks run.
    await undefined;
  }
}
