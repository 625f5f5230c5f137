/** A small device plugin for the resource example.com/widget. Each of its devices is /dev/zero. */
import type { GrpcChannel, GrpcMethods, ServerStream, StreamMethod, UnaryMethod } from "../../protocols/grpc/grpc.ts";
import { pluginRegistration } from "../csi/csi_messages.ts";
import { callPlugin } from "../csi/plugin_call.ts";
import { devicePlugin, registerRpc } from "./messages.ts";

export const widgetResource = "example.com/widget";

export class TestPlugin {
  /** The calls received, such as "Allocate a,b". */
  readonly calls: string[] = [];
  options = { preStartRequired: false, supportsPreferredAllocation: false };
  cdiDevices: string[] = [];
  /** Runs before each response to Allocate. It may fail or hang. */
  beforeAllocate: () => Promise<void> = async () => undefined;
  #health: Readonly<Record<string, string>> = { a: "Healthy", b: "Healthy" };
  readonly #streams = new Set<ServerStream>();

  /** Sets the health of each device, by device ID, and sends the new device list to the kubelet. */
  setDeviceHealth(health: Readonly<Record<string, string>>): void {
    this.#health = health;
    const devices = Object.entries(health).map(([id, state]) => ({ id, health: state }));
    for (const stream of this.#streams) stream.send(devicePlugin.listAndWatch.response.encode({ devices }));
  }

  async register(kubelet: GrpcChannel, overrides: { version?: string; endpoint?: string; resourceName?: string } = {}) {
    const request = { version: "v1beta1", endpoint: "widget.sock", resourceName: widgetResource, ...overrides };
    await callPlugin(kubelet, registerRpc, request, 30_000).finally(() => kubelet.close());
  }

  get methods(): GrpcMethods {
    const { getOptions, listAndWatch, getPreferredAllocation, allocate, preStart } = devicePlugin;
    const { getInfo, notify } = pluginRegistration;
    const unary = (handle: UnaryMethod["handle"]): UnaryMethod => ({ kind: "unary", handle });
    const watch: StreamMethod["open"] = (stream) => {
      this.#streams.add(stream);
      return {
        message: () => this.setDeviceHealth(this.#health),
        halfClosed() {},
        cancelled: () => this.#streams.delete(stream),
      };
    };
    const handlePreferredAllocation = (bytes: Uint8Array) => {
      const { available = [], size = 0 } = getPreferredAllocation.request.decode(bytes).containers[0] ?? {};
      return getPreferredAllocation.response.encode({ containers: [{ deviceIds: available.slice(-size) }] });
    };
    const handleAllocate = async (bytes: Uint8Array) => {
      const ids = allocate.request.decode(bytes).containers[0]?.deviceIds ?? [];
      this.calls.push(`Allocate ${ids}`);
      await this.beforeAllocate();
      const response = {
        envs: [{ key: "WIDGETS", value: ids.join() }],
        mounts: [{ hostPath: "/etc/passwd", containerPath: "/widget.conf", readOnly: true }],
        devices: ids.map((id) => ({ hostPath: "/dev/zero", containerPath: `/dev/widget-${id}`, permissions: "r" })),
        cdiDevices: this.cdiDevices.map((name) => ({ name })),
      };
      return allocate.response.encode({ containers: [response] });
    };
    const handlePreStart = (bytes: Uint8Array) => {
      this.calls.push(`PreStartContainer ${preStart.request.decode(bytes).deviceIds}`);
      return new Uint8Array();
    };
    const info = { type: "DevicePlugin", name: widgetResource, supportedVersions: ["v1beta1"] };
    return new Map<string, UnaryMethod | StreamMethod>([
      [getOptions.path, unary(() => getOptions.response.encode(this.options))],
      [listAndWatch.path, { kind: "stream", open: watch }],
      [getPreferredAllocation.path, unary(handlePreferredAllocation)],
      [allocate.path, unary(handleAllocate)],
      [preStart.path, unary(handlePreStart)],
      [getInfo.path, unary(() => getInfo.response.encode(info))],
      [notify.path, unary(() => new Uint8Array())],
    ]);
  }
}
