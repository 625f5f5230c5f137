/** The client for one CSI driver that has registered on this node. */
import type { GrpcChannel } from "../../protocols/grpc/grpc.ts";
import type { Encodable } from "../../protocols/protobuf/schema.ts";
import type { FileSystemStats } from "../metrics/disk_stats.ts";
import { csiNodeService, fromEntries, nodeCapabilities, type StringMap, usageUnits } from "./csi_messages.ts";
import { callPlugin, type RpcMethod } from "./plugin_call.ts";

/** The timeout for driver calls, as in the Kubernetes kubelet. It is long because staging may create a file system. */
const callTimeoutMs = 120_000;
/** The timeout for NodeGetVolumeStats. It is short because a client is waiting for the node's stats summary. */
const statsTimeoutMs = 1000;

export interface NodeInfo {
  readonly nodeId: string;
  /** 0 if the driver reports no limit. */
  readonly maxVolumes: number;
  /** The node's topology, as reported by the driver. Each entry becomes a Node label. */
  readonly topology: StringMap;
}

type RequestOf<C extends { readonly request: unknown }> = Encodable<C["request"]>;

/** All methods throw DriverError if the call fails. */
export class CsiDriver {
  readonly name: string;
  readonly #channel: GrpcChannel;
  #capabilities: Promise<ReadonlySet<number>> | undefined;

  constructor(name: string, channel: GrpcChannel) {
    this.name = name;
    this.#channel = channel;
  }

  close(): void {
    this.#channel.close();
  }

  async info(): Promise<NodeInfo> {
    const { nodeId, maxVolumesPerNode, accessibleTopology } = await this.#call(csiNodeService.getInfo, {});
    return { nodeId, maxVolumes: maxVolumesPerNode, topology: fromEntries(accessibleTopology?.segments ?? []) };
  }

  async supports(capability: keyof typeof nodeCapabilities): Promise<boolean> {
    this.#capabilities ??= this.#call(csiNodeService.getCapabilities, {}).then(
      ({ capabilities }) => new Set(capabilities.map(({ rpc }) => rpc?.type ?? 0)),
    );
    try {
      return (await this.#capabilities).has(nodeCapabilities[capability]);
    } catch (error) {
      this.#capabilities = undefined;
      throw error;
    }
  }

  async stage(request: RequestOf<typeof csiNodeService.stageVolume>): Promise<void> {
    await this.#call(csiNodeService.stageVolume, request);
  }

  async unstage(volumeId: string, stagingTargetPath: string): Promise<void> {
    await this.#call(csiNodeService.unstageVolume, { volumeId, stagingTargetPath });
  }

  async publish(request: RequestOf<typeof csiNodeService.publishVolume>): Promise<void> {
    await this.#call(csiNodeService.publishVolume, request);
  }

  async unpublish(volumeId: string, targetPath: string): Promise<void> {
    await this.#call(csiNodeService.unpublishVolume, { volumeId, targetPath });
  }

  /** Resolves to the volume's new size in bytes. */
  async expand(request: RequestOf<typeof csiNodeService.expandVolume>): Promise<number> {
    return (await this.#call(csiNodeService.expandVolume, request)).capacityBytes;
  }

  /** The volume's usage and capacity. Undefined if the driver does not report them in bytes. */
  async stats(volumeId: string, volumePath: string, stagingTargetPath: string): Promise<FileSystemStats | undefined> {
    const request = { volumeId, volumePath, stagingTargetPath };
    const { usage } = await this.#call(csiNodeService.getVolumeStats, request, statsTimeoutMs);
    const usageIn = (unit: number) => usage.find((each) => each.unit === unit);
    const bytes = usageIn(usageUnits.bytes);
    const inodes = usageIn(usageUnits.inodes);
    if (bytes === undefined) return undefined;
    return {
      sizeBytes: bytes.total,
      freeBytes: bytes.total - bytes.used,
      availableBytes: bytes.available,
      inodes: inodes?.total ?? 0,
      freeInodes: inodes?.available ?? 0,
    };
  }

  #call<I, A>(call: RpcMethod<I, A>, request: I, timeoutMs = callTimeoutMs): Promise<A> {
    return callPlugin(this.#channel, call, request, timeoutMs);
  }
}
