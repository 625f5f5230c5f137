/**
 * A CSI driver for tests: the Node service and the registrar sidecar, with fault injection. Volumes are directories.
 */
import { type Clock, sleep } from "../../env/clock.ts";
import { GrpcError, type GrpcMethods, grpcCodes, type UnaryMethod } from "../../protocols/grpc/grpc.ts";
import type { Decoded, Message } from "../../protocols/protobuf/schema.ts";
import type { TestNode } from "../kubelet.test_support.ts";
import { KubeletRoot } from "../kubelet_root.ts";
import { csiNodeService, nodeCapabilities, pluginRegistration, type StringMap, toEntries } from "./csi_messages.ts";

/** The driver's mount operations on the host. Paths are as the driver's container sees them. */
export interface DriverMounts {
  /** `isBlockDevice` is true for a volume with `volumeMode: Block`. */
  mount(source: string, target: string, isBlockDevice: boolean): Promise<void>;
  unmount(target: string): Promise<void>;
}

export interface DriverOptions {
  readonly name?: string;
  readonly nodeId?: string;
  readonly maxVolumes?: number;
  readonly topology?: StringMap;
  readonly capabilities?: readonly (keyof typeof nodeCapabilities)[];
  readonly mounts: DriverMounts;
  readonly clock: Clock;
}

type MethodName = keyof typeof csiNodeService;

export class TestDriver {
  readonly name: string;
  /** The requests to the Node service in order, except getInfo and getCapabilities. */
  readonly calls: { readonly method: MethodName; readonly request: Readonly<Record<string, unknown>> }[] = [];
  /** The methods that fail, with their error messages. The message "notFound" results in the gRPC code NotFound. */
  readonly failingMethods = new Map<MethodName, string>();
  /** The duration of every call. */
  delayMs = 0;
  /** The registration statuses that the kubelet sent to the registrar. */
  readonly registrationStatuses: { readonly pluginRegistered: boolean; readonly error: string }[] = [];
  supportedVersions: readonly string[] = ["1.0.0"];
  readonly #options: DriverOptions;

  constructor(options: DriverOptions) {
    this.#options = options;
    this.name = options.name ?? "boats.example.com";
  }

  /** The socket's path in the driver's container. */
  get socket(): string {
    return `/var/lib/kubelet/plugins/${this.name}/csi.sock`;
  }

  callCount(method: MethodName): number {
    return this.calls.filter((call) => call.method === method).length;
  }

  readonly nodeServiceMethods: GrpcMethods = this.#nodeService();

  readonly registrarMethods: GrpcMethods = new Map<string, UnaryMethod>([
    [
      pluginRegistration.getInfo.path,
      {
        kind: "unary",
        handle: () =>
          pluginRegistration.getInfo.response.encode({
            type: "CSIPlugin",
            name: this.name,
            endpoint: this.socket,
            supportedVersions: this.supportedVersions,
          }),
      },
    ],
    [
      pluginRegistration.notify.path,
      {
        kind: "unary",
        handle: (request) => {
          this.registrationStatuses.push(pluginRegistration.notify.request.decode(request));
          return pluginRegistration.notify.response.encode({});
        },
      },
    ],
  ]);

  #nodeService(): GrpcMethods {
    const methods = new Map<string, UnaryMethod>();
    const registerMethod = <Request extends object, Result>(
      method: MethodName,
      {
        path,
        request,
        response,
      }: { path: string; request: Message<Request, never>; response: Message<unknown, Result> },
      handle: (request: Request) => Promise<Result> | Result,
    ) =>
      methods.set(path, {
        kind: "unary",
        handle: async (bytes) => {
          const decoded = request.decode(bytes);
          if (method !== "getInfo" && method !== "getCapabilities")
            this.calls.push({ method, request: Object.fromEntries(Object.entries(decoded)) });
          if (this.delayMs > 0) await sleep(this.#options.clock, this.delayMs);
          const failure = this.failingMethods.get(method);
          if (failure !== undefined)
            throw new GrpcError(failure === "notFound" ? grpcCodes.notFound : grpcCodes.internal, failure);
          return response.encode(await handle(decoded));
        },
      });
    registerMethod("getInfo", csiNodeService.getInfo, () => {
      const { nodeId = "boat-1", maxVolumes = 0, topology = {} } = this.#options;
      return {
        nodeId,
        maxVolumesPerNode: maxVolumes,
        accessibleTopology: { segments: toEntries(topology) },
      };
    });
    registerMethod("getCapabilities", csiNodeService.getCapabilities, () => ({
      capabilities: (this.#options.capabilities ?? ["stageUnstageVolume"]).map((name) => ({
        rpc: { type: nodeCapabilities[name] },
      })),
    }));
    registerMethod("stageVolume", csiNodeService.stageVolume, async (request) => {
      if (request.volumeCapability?.block === undefined)
        await this.#options.mounts.mount(
          `/volumes/${request.volumeId}`,
          request.stagingTargetPath,
          /* isBlockDevice */ false,
        );
      return {};
    });
    registerMethod("unstageVolume", csiNodeService.unstageVolume, async ({ stagingTargetPath }) => {
      await this.#options.mounts.unmount(stagingTargetPath);
      return {};
    });
    registerMethod(
      "publishVolume",
      csiNodeService.publishVolume,
      async (request: Decoded<typeof csiNodeService.publishVolume.request>) => {
        const isDevice = request.volumeCapability?.block !== undefined;
        await this.#options.mounts.mount(`/volumes/${request.volumeId}`, request.targetPath, isDevice);
        return {};
      },
    );
    registerMethod("unpublishVolume", csiNodeService.unpublishVolume, async ({ targetPath }) => {
      await this.#options.mounts.unmount(targetPath);
      return {};
    });
    registerMethod("expandVolume", csiNodeService.expandVolume, ({ capacityRange }) => ({
      capacityBytes: capacityRange?.requiredBytes ?? 0,
    }));
    registerMethod("getVolumeStats", csiNodeService.getVolumeStats, () => ({
      usage: [{ available: 60, total: 100, used: 40, unit: 1 }],
    }));
    return methods;
  }
}

/** A TestDriver on a simulated node whose data directory is /data. */
export class DriverOnNode extends TestDriver {
  readonly #node: TestNode;
  readonly #kubeletRoot = new KubeletRoot("/data");

  constructor(node: TestNode, options: Omit<DriverOptions, "mounts" | "clock"> = {}) {
    const kubeletRoot = new KubeletRoot("/data");
    const mounts: DriverMounts = {
      mount: async (source, target) => void node.files.mounts.set(kubeletRoot.toHostPath(target), source),
      unmount: async (target) => void node.files.mounts.delete(kubeletRoot.toHostPath(target)),
    };
    super({ ...options, mounts, clock: node.clock });
    this.#node = node;
  }

  get #registrationSocket(): string {
    return `${this.#kubeletRoot.pluginRegistryDir}/${this.name}-reg.sock`;
  }

  /** Starts the driver and its registrar sidecar. */
  start(): void {
    this.#node.plugins.serve(this.#kubeletRoot.toHostPath(this.socket), this.nodeServiceMethods);
    this.#node.plugins.serve(this.#registrationSocket, this.registrarMethods);
  }

  /** Kills the driver. The sidecar keeps running, and the socket files remain. */
  kill(): void {
    this.#node.plugins.kill(this.#kubeletRoot.toHostPath(this.socket));
  }

  /** Stops the driver and its sidecar, and removes their sockets. */
  stop(): void {
    this.#node.plugins.remove(this.#registrationSocket);
    this.#node.plugins.remove(this.#kubeletRoot.toHostPath(this.socket));
  }
}
