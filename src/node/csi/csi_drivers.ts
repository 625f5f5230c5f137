/**
 * Registers this node's CSI drivers. Each driver has a sidecar (node-driver-registrar, or "the registrar"), which
 * creates a socket in the plugin registry directory and reports the driver's name through it. The kubelet then requests
 * the node's ID from the driver, and publishes the ID in the API. When the socket disappears, the driver is
 * deregistered. Each sync compares the directory with the registered drivers, so no state has to survive a restart.
 */
import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { backoffDelayMs } from "../../lib/backoff.ts";
import type { GrpcChannel } from "../../protocols/grpc/grpc.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import { CsiDriver, type NodeInfo } from "./csi_driver.ts";
import { pluginRegistration } from "./csi_messages.ts";
import { CsiNodePublisher } from "./csi_node.ts";
import { callPlugin } from "./plugin_call.ts";
import type { PluginSocket, PluginSockets } from "./plugin_sockets.ts";

export interface CsiDriversOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  readonly kubeletRoot: KubeletRoot;
  readonly plugins: PluginSockets;
  /**
   * Registers the device plugins that appear in the registry directory. They are not deregistered here, because the
   * device manager itself detects when a plugin exits.
   */
  readonly devices?:
    | { register(resource: string, socket: string, versions: readonly string[]): Promise<void> }
    | undefined;
  /** Called after each successful sync. The Node exists by then, so the callback can update the Node's status. */
  afterSync(): Promise<void>;
}

const syncIntervalMs = 10_000;
const firstRetryMs = 500;
const syncRetryMs = 2000;
const maxRetryMs = 60_000;
/** The timeout for calls to a registrar. It is short because a registrar responds from memory. */
const registrarTimeoutMs = 10_000;

/** The registration state of one socket in the registry directory. */
interface Registration {
  readonly socket: PluginSocket;
  driver: CsiDriver | undefined;
  /** The driver's NodeGetInfo response. */
  info: NodeInfo | undefined;
  isDevicePlugin?: true;
  isInProgress: boolean;
  failures: number;
  /** The earliest time of the next attempt, on the monotonic clock. */
  notBeforeMs: number;
}

export class CsiDrivers {
  readonly #options: CsiDriversOptions;
  readonly #log: Log;
  readonly #csiNode: CsiNodePublisher;
  readonly #registrations = new Map<string, Registration>();
  /** Serialises API writes. */
  #lastWrite: Promise<void> = Promise.resolve();
  #wake: () => void = () => undefined;

  constructor(options: CsiDriversOptions) {
    this.#options = options;
    this.#log = options.log.with({ area: "csi" });
    this.#csiNode = new CsiNodePublisher(options.client, options.nodeName);
  }

  /** Returns undefined if the driver is not registered, or its registrar has exited. */
  find(name: string): CsiDriver | undefined {
    for (const { driver } of this.#registrations.values()) if (driver?.name === name) return driver;
    return undefined;
  }

  /** Runs until `signal` is aborted. Stopping does not unmount any volume. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, plugins, kubeletRoot } = this.#options;
    const stopWatching = plugins.watch(kubeletRoot.pluginRegistryDir, () => this.#wake());
    let isFailing = false;
    while (!signal.aborted) {
      const wakeController = new AbortController();
      const wake = () => wakeController.abort();
      this.#wake = wake;
      signal.addEventListener("abort", wake, { once: true });
      let delayMs = syncIntervalMs;
      try {
        delayMs = await this.#sync();
        isFailing = false;
      } catch (error) {
        // Log only the first failure as a warning, because the API may be unavailable for hours. Never warn about
        // NotFound, which is expected until the Node exists.
        const level = isFailing || isNotFound(error) ? "debug" : "warn";
        this.#log[level]("cannot sync CSI driver registrations; retrying", { error: describeError(error) });
        delayMs = isFailing ? syncRetryMs : firstRetryMs;
        isFailing = true;
      }
      await sleep(clock, delayMs, wakeController.signal);
      signal.removeEventListener("abort", wake);
    }
    stopWatching();
    for (const { driver } of this.#registrations.values()) driver?.close();
  }

  /** Reconciles the registrations with the sockets in the registry directory. Returns the delay until the next sync. */
  async #sync(): Promise<number> {
    const { plugins, kubeletRoot, clock } = this.#options;
    const socketsByPath = new Map(
      (await plugins.listSockets(kubeletRoot.pluginRegistryDir)).map((socket) => [socket.path, socket]),
    );
    for (const [path, { socket, driver, isInProgress }] of this.#registrations) {
      if (socketsByPath.get(path)?.id === socket.id || isInProgress) continue;
      this.#registrations.delete(path);
      if (driver !== undefined) this.#deregister(driver, !socketsByPath.has(path));
    }
    let delayMs = syncIntervalMs;
    for (const socket of socketsByPath.values()) {
      const existing = this.#registrations.get(socket.path);
      const registration = existing ?? {
        socket,
        driver: undefined,
        info: undefined,
        isInProgress: false,
        failures: 0,
        notBeforeMs: 0,
      };
      this.#registrations.set(socket.path, registration);
      if (registration.driver !== undefined || registration.isDevicePlugin || registration.isInProgress) continue;
      const waitMs = registration.notBeforeMs - clock.monotonicMs();
      if (waitMs > 0) delayMs = Math.min(delayMs, waitMs);
      else void this.#register(registration);
    }
    // Publish any registered driver that is missing from the CSINode. Drivers go missing if the Node is deleted,
    // because the CSINode is deleted with it.
    const publishedNames = new Set((await this.#csiNode.ensureCsiNode()).spec.drivers?.map(({ name }) => name));
    for (const { driver, info } of this.#registrations.values())
      if (driver !== undefined && info !== undefined && !publishedNames.has(driver.name))
        await this.#enqueueWrite(() => this.#csiNode.add(driver.name, info));
    await this.#options.afterSync();
    return delayMs;
  }

  #deregister(driver: CsiDriver, isSocketGone: boolean): void {
    driver.close();
    this.#log.info("CSI driver deregistered", { driver: driver.name });
    // If the socket was only replaced, keep the driver's CSINode entry. The driver is about to register again, which
    // updates the entry.
    if (!isSocketGone) return;
    this.#enqueueWrite(() => this.#csiNode.remove(driver.name)).catch((error: unknown) => {
      this.#log.warn("cannot remove a deregistered CSI driver from CSINode", {
        driver: driver.name,
        error: describeError(error),
      });
    });
  }

  /** Registers the plugin behind a socket, and schedules a retry on failure. Never throws. */
  async #register(registration: Registration): Promise<void> {
    const { clock, plugins } = this.#options;
    const { path } = registration.socket;
    registration.isInProgress = true;
    const registrar = plugins.connect(path);
    try {
      const driver = await this.#handshake(registration, registrar).catch(async (error: unknown) => {
        // Report the failure to the registrar, which then exits and is restarted.
        const status = { pluginRegistered: false, error: describeError(error) };
        await callPlugin(registrar, pluginRegistration.notify, status, registrarTimeoutMs).catch(() => undefined);
        throw error;
      });
      registration.driver = driver;
      await callPlugin(registrar, pluginRegistration.notify, { pluginRegistered: true }, registrarTimeoutMs);
      if (driver !== undefined) this.#log.info("CSI driver registered", { driver: driver.name });
      registration.failures = 0;
    } catch (error) {
      registration.notBeforeMs = clock.monotonicMs() + backoffDelayMs(registration.failures, firstRetryMs, maxRetryMs);
      // Log only the first failure as a warning. A dead registrar leaves its socket behind, so registration may fail
      // indefinitely.
      const level = registration.failures++ === 0 ? "warn" : "debug";
      this.#log[level]("cannot register a plugin; retrying", {
        socket: path,
        error: describeError(error),
      });
    } finally {
      registrar.close();
      registration.isInProgress = false;
      this.#wake();
    }
  }

  /**
   * Queries the registrar for the driver's socket, connects to the driver, and publishes the driver in the API. A
   * device plugin is passed to the device manager instead, and the result is then undefined.
   */
  async #handshake(registration: Registration, registrar: GrpcChannel): Promise<CsiDriver | undefined> {
    const { plugins, kubeletRoot, devices } = this.#options;
    const { type, name, endpoint, supportedVersions } = await callPlugin(
      registrar,
      pluginRegistration.getInfo,
      {},
      registrarTimeoutMs,
    );
    const socket = endpoint === "" ? registration.socket.path : kubeletRoot.toHostPath(endpoint);
    if (type === "DevicePlugin" && devices !== undefined) {
      await devices.register(name, socket, supportedVersions);
      registration.isDevicePlugin = true;
      return undefined;
    }
    if (type !== "CSIPlugin") throw new Error(`plugins of type "${type}" are not supported`);
    if (!supportedVersions.some((version) => /^v?1(\.|$)/.test(version)))
      throw new Error(
        `none of the versions specified ${JSON.stringify(supportedVersions)} are supported. err=want 1.x of the Container Storage Interface`,
      );
    const driver = new CsiDriver(name, plugins.connect(socket));
    try {
      const info = await driver.info();
      await this.#enqueueWrite(() => this.#csiNode.add(name, info));
      registration.info = info;
      return driver;
    } catch (error) {
      driver.close();
      throw error;
    }
  }

  #enqueueWrite(write: () => Promise<void>): Promise<void> {
    const written = this.#lastWrite.then(write);
    this.#lastWrite = written.catch(() => undefined);
    return written;
  }
}
