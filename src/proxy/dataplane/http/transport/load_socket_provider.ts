import type { SocketProvider } from "./wire.ts";

/** Loads the fastest implementation that this runtime has. */
export async function loadSocketProvider(): Promise<SocketProvider> {
  return typeof Bun === "undefined"
    ? (await import("./wire_node.ts")).nodeSocketProvider
    : (await import("./wire_bun.ts")).bunSocketProvider;
}
