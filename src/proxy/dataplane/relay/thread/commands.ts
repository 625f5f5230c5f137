/** The messages between the proxy and its thread. Each command gets a response, in order. */
import type { MessagePort } from "node:worker_threads";
import type { Leading, RelayPlace } from "../relays.ts";

export interface ThreadSetup {
  readonly port: MessagePort;
  /** An eventfd that is written to after each order: the thread waits for descriptors only. */
  readonly bell: number;
  readonly budget: { readonly limit: number; readonly counts: Int32Array };
}

export type Order =
  | { readonly type: "open"; readonly relay: number; readonly place: RelayPlace; readonly leading: Leading }
  | { readonly type: "lead"; readonly relay: number; readonly leading: Leading }
  | { readonly type: "stop"; readonly relay: number }
  | { readonly type: "abort" }
  | { readonly type: "end" };

/** To "open" the port; to "lead" how many milliseconds ago an endpoint that left was chosen last, for each thread has its own clock. */
export type Answer = { readonly value: number } | { readonly error: string };
