/**
 * Finds where Docker stores images and the containers' writable layers. Supports both the classic and the containerd
 * image store.
 */
import { readFile } from "node:fs/promises";
import { z } from "zod";
import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { openChannel } from "../../../protocols/grpc/channel.ts";
import { message, repeated, string } from "../../../protocols/protobuf/schema.ts";
import { RuntimeError, type WritableLayer } from "../../container/runtime.ts";
import { callPlugin } from "../../csi/plugin_call.ts";
import { dockerError } from "../errors.ts";
import { imageStoreOf, rootOverlayOf } from "../image_store.ts";
import type { Info } from "../responses.ts";
import { type DockerConnection, slowRequestTimeoutMs } from "./connection.ts";

const InspectResponse = z.object({
  State: z.object({ Pid: z.number() }),
  GraphDriver: z
    .object({ Data: z.object({ UpperDir: z.string().optional(), LowerDir: z.string().optional() }).nullish() })
    .nullish(),
});
const InspectSizeResponse = z.object({ SizeRw: z.number().nonnegative() });

const Exports = repeated(5, message("Entry", { key: string(1), value: string(2) }));
const listPlugins = {
  path: "/containerd.services.introspection.v1.Introspection/Plugins",
  request: message("PluginsRequest", {}),
  response: message("PluginsResponse", {
    plugins: repeated(1, message("Plugin", { type: string(1), id: string(2), exports: Exports })),
  }),
} as const;
const containerdTimeoutMs = 5000;

/**
 * Returns `path` if this process can see it. Docker's directories are not visible if Wherry runs in a container, or if
 * Docker is on another host.
 */
async function pathIfVisible(path: string | undefined): Promise<string | undefined> {
  return path && (await realDisk.exists(path).catch(() => false)) ? path : undefined;
}

export interface DockerStorageOptions {
  readonly connection: DockerConnection;
  readonly clock: Clock;
  readonly log: Log;
  info(): Promise<z.infer<typeof Info>>;
  /** The PID of any running sandbox. */
  sandboxPid(): number | undefined;
}

export class DockerStorage {
  readonly #options: DockerStorageOptions;
  /**
   * The cached image directory; undefined until Docker has been queried. `path` is undefined if the directory is
   * unknown or not visible.
   */
  #imageDirectoryCache: { readonly path: string | undefined } | undefined;

  constructor(options: DockerStorageOptions) {
    this.#options = options;
  }

  /** Clears the cached directory, because Docker may have restarted with other settings. */
  invalidate(): void {
    this.#imageDirectoryCache = undefined;
  }

  async imageDirectory(): Promise<string | undefined> {
    const cached = this.#imageDirectoryCache ?? { path: await this.#findImageDirectory() };
    this.#imageDirectoryCache = cached;
    if (cached.path !== undefined) return cached.path;
    // Fall back to a sandbox's root directory, which is an overlay mount. That is enough to measure disk space, because
    // statfs on an overlay reports the file system that holds the writable layer.
    const pid = this.#options.sandboxPid();
    return pid === undefined ? undefined : pathIfVisible(`/proc/${pid}/root/`);
  }

  async #findImageDirectory(): Promise<string | undefined> {
    const { DriverStatus, DockerRootDir, Driver, Containerd } = await this.#options.info();
    if (imageStoreOf(DriverStatus) === "classic") return pathIfVisible(DockerRootDir);
    const socket = await pathIfVisible(Containerd?.Address);
    return socket === undefined ? undefined : pathIfVisible(await this.#snapshotterRoot(socket, Driver));
  }

  /**
   * Queries containerd for the snapshotter's root directory. Docker does not report this directory, and with the usual
   * Docker packages it is outside Docker's data root.
   */
  async #snapshotterRoot(socket: string, snapshotter: string): Promise<string | undefined> {
    const { clock, log } = this.#options;
    const limits = { maxResponseBytes: 4 << 20, keepAliveMs: 600_000, keepAliveTimeoutMs: 600_000 };
    const channel = openChannel({ endpoints: [`unix://${socket}`], ...limits, clock, log });
    try {
      const { plugins } = await callPlugin(channel, listPlugins, {}, containerdTimeoutMs);
      const plugin = plugins.find(({ type, id }) => type === "io.containerd.snapshotter.v1" && id === snapshotter);
      return plugin?.exports.find(({ key }) => key === "root")?.value;
    } catch (error) {
      throw new RuntimeError("Unavailable", `Cannot query containerd at ${socket}: ${describeError(error)}`);
    } finally {
      await channel.close();
    }
  }

  async writableLayer(containerId: string): Promise<WritableLayer> {
    const { connection } = this.#options;
    const path = `/containers/${containerId}/json`;
    try {
      const { State, GraphDriver } = InspectResponse.parse(await connection.request("GET", path));
      const { UpperDir: upper, LowerDir: lower } = GraphDriver?.Data ?? {};
      const overlay = upper ? { upper, lower: lower?.split(":") } : await this.#rootOverlay(containerId, State.Pid);
      const directory = await pathIfVisible(overlay?.upper);
      if (directory !== undefined) return { directory, lowerDirectories: overlay?.lower ?? [] };
      // As a last resort, have Docker measure the layer. That works with any storage driver, but has two drawbacks:
      // Docker does not lower its I/O priority for it, and measures only one container at a time.
      const response = await connection.request("GET", path, {
        query: { size: true },
        timeoutMs: slowRequestTimeoutMs,
      });
      const size = InspectSizeResponse.safeParse(response);
      if (size.success) return { bytes: size.data.SizeRw };
      throw new RuntimeError("Unknown", `Docker does not report the size of the container ${containerId}`);
    } catch (error) {
      throw dockerError(`measure the writable layer of the container ${containerId}`, error);
    }
  }

  async #rootOverlay(containerId: string, pid: number): Promise<ReturnType<typeof rootOverlayOf>> {
    const read = (file: string) => readFile(`/proc/${pid}/${file}`, "utf8").catch(() => "");
    const [mountinfo, cgroups] = await Promise.all([read("mountinfo"), read("cgroup")]);
    // Check that the process still belongs to the container, because the PID may have been reused.
    return cgroups.includes(containerId) ? rootOverlayOf(mountinfo) : undefined;
  }
}
