/** The messages between the proxy's main thread and its forwarding thread. Each command gets a response, in order. */
import type { MessagePort } from "node:worker_threads";
import type { RelayAddress, RelayTargets } from "../relays.ts";

export interface ThreadSetup {
  readonly port: MessagePort;
  /**
   * An eventfd that the main thread signals after each command. The forwarding thread blocks in epoll, so a message
   * alone would not wake it.
   */
  readonly wakeFd: number;
  /** The connection limit that both threads share, and their connection counters in shared memory. */
  readonly budget: { readonly limit: number; readonly counts: Int32Array };
}

/**
 * A command to the forwarding thread. `relay` is the ID of a relay, which is a listening socket with its load balancer.
 * - "open" creates a relay, and "setTargets" replaces its endpoints.
 * - "stop" makes one relay stop accepting connections.
 * - "abort" resets the connections of all relays.
 * - "exit" does the same as "abort", and then exits the thread.
 */
export type ThreadCommand =
  | { readonly type: "open"; readonly relay: number; readonly bind: RelayAddress; readonly targets: RelayTargets }
  | { readonly type: "setTargets"; readonly relay: number; readonly targets: RelayTargets }
  | { readonly type: "stop"; readonly relay: number }
  | { readonly type: "abort" }
  | { readonly type: "exit" };

/**
 * The forwarding thread's response to a command. For "open", the value is the bound port. For "setTargets", it is the
 * number of milliseconds since the load balancer last picked an endpoint. A duration is sent instead of a timestamp
 * because each thread has its own clock.
 */
export type ThreadResponse = { readonly value: number } | { readonly error: string };
