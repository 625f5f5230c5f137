/** The Unix sockets of CSI drivers and device plugins. Implements the interface in node/csi/plugin_sockets.ts. */

import { watch } from "node:fs";
import { lstat, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { openChannel } from "../../../protocols/grpc/channel.ts";
import type { GrpcChannel, GrpcMethods } from "../../../protocols/grpc/grpc.ts";
import type { Clock } from "../../clock.ts";
import type { Log } from "../../log.ts";
import { listenLazily } from "./lazy_grpc_socket.ts";

/** The maximum response size. Real responses from drivers are much smaller. */
const maxResponseBytes = 16 << 20;
/**
 * The keep-alive ping interval. It is long because Go's gRPC servers close a connection that pings more often than
 * every five minutes.
 */
const keepAliveMs = 600_000;

async function listSocketsRecursively(directory: string): Promise<{ path: string; id: string }[]> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  const found = await Promise.all(
    entries.map(async (entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return listSocketsRecursively(path);
      // Names that begin with a dot are temporary.
      if (!entry.isSocket() || entry.name.startsWith(".")) return [];
      const stats = await lstat(path).catch(() => undefined);
      return stats === undefined ? [] : [{ path, id: `${stats.ino} ${stats.birthtimeMs}` }];
    }),
  );
  return found.flat();
}

export function createPluginSockets({ clock, log }: { readonly clock: Clock; readonly log: Log }) {
  return {
    listSockets: listSocketsRecursively,
    watch(directory: string, onChange: () => void): () => void {
      try {
        const watcher = watch(directory, onChange);
        // A watch error is harmless, because the directory is also polled.
        watcher.on("error", (error) => log.debug("cannot watch a directory", { directory, error: error.message }));
        return () => watcher.close();
      } catch {
        return () => undefined;
      }
    },
    connect: (path: string): GrpcChannel =>
      openChannel({
        endpoints: [`unix://${path}`],
        maxResponseBytes,
        keepAliveMs,
        keepAliveTimeoutMs: keepAliveMs,
        clock,
        log,
      }),
    listen: (path: string, methods: GrpcMethods) => listenLazily(path, methods, clock, log),
    unlink: (path: string) => rm(path, { force: true }),
  };
}
