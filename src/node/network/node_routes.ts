import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import { type Clock, sleep, type Timer } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRoutableIpv4 } from "../../lib/ipv4.ts";
import { defaultModeAnnotation, modeAnnotation } from "../../wherry_api/node/pod_network.ts";
import {
  hasWireguardDefault,
  internalIpOf,
  isPublicAndAutomatic,
  vxlanChosenAnnotation,
  wireguardDefaultAnnotation,
} from "../../wherry_api/node/wireguard.ts";
import type { HandshakeGate, PublicJoin } from "./handshake_gate.ts";
import type { PathMonitor } from "./path_monitor.ts";
import type { LocalEndpoint, NodeRoute, PodNetwork } from "./pod_network_link.ts";
import { commonMode, type PodNetworkMode, podNetworkModes } from "./pod_network_mode.ts";

export interface NodeRoutesOptions {
  /** A client that may watch all Nodes. */
  readonly networkClient: Client;
  /** A client that may update the local Node object. */
  readonly client: Client;
  readonly podNetwork: Pick<PodNetwork, "setRoutes" | "publicKey">;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly nodeName: string;
  readonly localEndpoint: LocalEndpoint;
  readonly mode: PodNetworkMode;
  readonly pathMonitor: Pick<PathMonitor, "run">;
  readonly handshakeGate: Pick<HandshakeGate, "run">;
  readonly publicJoin?: PublicJoin | undefined;
  /** Resolves when this node's pod network is set up. */
  readonly networkReady: () => Promise<unknown>;
}

const retryMs = 5000;
/** The interval at which routes are reapplied, because the network between nodes can change without any event. */
const resyncMs = 600_000;
/** The Node annotation for the WireGuard public key. */
const keyAnnotation = "wherry.io/wireguard-key";
/**
 * A Node annotation that is "true" if the node uses WireGuard and may be behind NAT. Wherry assumes that any worker
 * node may be behind NAT.
 */
export const roamingAnnotation = "wherry.io/wireguard-roaming";

/**
 * The mode that the local node asks for. With "auto", that is VXLAN if its Node has that default, unless the owner has
 * chosen direct routes on another node.
 */
export function preferredMode(
  nodes: readonly Observed<Node>[],
  localNodeName: string,
  configuredMode: PodNetworkMode,
): PodNetworkMode {
  if (configuredMode !== "auto") return configuredMode;
  const prefersVxlan = nodes.some(
    ({ metadata: { name, annotations } }) => name === localNodeName && annotations?.[defaultModeAnnotation] === "vxlan",
  );
  const areRoutesChosen = nodes.some(
    ({ metadata: { name, annotations } }) => name !== localNodeName && annotations?.[modeAnnotation] === "routes",
  );
  return prefersVxlan && !areRoutesChosen ? "vxlan" : "auto";
}

/** The local node's half of the decision for public pairs. It comes from its settings, because its Node may lag. */
export interface OwnSide {
  readonly isPublicAndAutomatic: boolean;
  readonly hasWireguardDefault: boolean;
}

/** The routes to the pods of all other nodes, sorted by pod CIDR. `ownMode` is the local node's preferred mode. */
export function routesOf(
  nodes: readonly Observed<Node>[],
  localNodeName: string,
  ownMode: PodNetworkMode,
  own: OwnSide = { isPublicAndAutomatic: false, hasWireguardDefault: false },
): NodeRoute[] {
  return nodes
    .flatMap((node): NodeRoute[] => {
      const { name, annotations } = node.metadata;
      const { spec } = node;
      const via = internalIpOf(node);
      if (name === localNodeName || !spec.podCIDR || via === undefined) return [];
      const publicKey = annotations?.[keyAnnotation];
      const peerMode = podNetworkModes.find((one) => one === annotations?.[modeAnnotation]) ?? "auto";
      const isPublicPair =
        own.isPublicAndAutomatic &&
        isPublicAndAutomatic(node) &&
        (own.hasWireguardDefault || hasWireguardDefault(node));
      const mode = isPublicPair ? "wireguard" : commonMode(ownMode, peerMode);
      const roaming = annotations?.[roamingAnnotation] === "true" ? { mayRoam: true } : {};
      const route = { nodeName: name, podCidr: spec.podCIDR, via, mode };
      return [{ ...route, ...(isPublicPair && { isPublicPair }), ...(publicKey ? { publicKey } : {}), ...roaming }];
    })
    .sort((a, b) => (a.podCidr < b.podCidr ? -1 : 1));
}

/** Reconciles the routes to other nodes' pods with the Node objects. A failure is retried, and logged once. */
export async function runNodeRoutes(options: NodeRoutesOptions, signal: AbortSignal): Promise<void> {
  const { networkClient, podNetwork, clock, random, log, nodeName, localEndpoint, networkReady } = options;
  const nodes = new Informer(nodeKind, { client: networkClient, clock, random, log });
  let wake = () => {};
  const onChange = () => wake();
  nodes.on({ add: onChange, update: onChange, delete: onChange });
  signal.addEventListener("abort", onChange, { once: true });
  const informerRun = nodes.run(signal);
  await Promise.race([Promise.all([nodes.synced, networkReady()]), informerRun]);
  const monitorRun = options.pathMonitor.run(() => nodes.list(), signal);
  const currentRoutes = () => {
    const ownNode = nodes.get(undefined, nodeName);
    return routesOf(nodes.list(), nodeName, preferredMode(nodes.list(), nodeName, options.mode), {
      isPublicAndAutomatic: options.mode === "auto" && isRoutableIpv4(localEndpoint.nodeIp),
      hasWireguardDefault: options.publicJoin !== undefined || (ownNode !== undefined && hasWireguardDefault(ownNode)),
    });
  };
  const gateRun = options.handshakeGate.run(() => nodes.list(), currentRoutes, signal);
  // The routes that were last applied, as JSON. Setting this to any other text forces the routes to be applied again.
  let appliedRoutesJson = "none yet";
  let resyncTimer: Timer | undefined;
  let lastError = "";
  while (!signal.aborted) {
    const woken = new Promise<void>((resolve) => {
      wake = resolve;
    });
    const mode = preferredMode(nodes.list(), nodeName, options.mode);
    const routes = currentRoutes();
    const ownNode = nodes.get(undefined, nodeName);
    // A Node that was created after the routes were set lacks this node's settings.
    // A single node publishes a chosen mode too, because it decides what a joining host needs.
    const publishes = routes.length > 0 || options.mode !== "auto";
    const routesJson = JSON.stringify([routes, publishes && [mode, ownNode?.metadata.uid]]);
    if (routesJson === appliedRoutesJson) {
      await woken;
      continue;
    }
    try {
      await publishSettings(options, mode, routes, ownNode);
      await podNetwork.setRoutes(routes, localEndpoint);
      appliedRoutesJson = routesJson;
      resyncTimer?.cancel();
      if (routes.length > 0)
        resyncTimer = clock.schedule(resyncMs, () => {
          appliedRoutesJson = "needs resync";
          wake();
        });
      lastError = "";
    } catch (error) {
      // The failed attempt may have removed routes, so the earlier ones must be applied again if they return.
      appliedRoutesJson = "partly applied";
      const text = describeError(error);
      if (text !== lastError) log.warn("cannot set up routes to pods on other nodes; retrying", { error: text });
      lastError = text;
      await Promise.race([woken, sleep(clock, retryMs, signal)]);
    }
  }
  resyncTimer?.cancel();
  await Promise.all([informerRun, monitorRun, gateRun]);
}

/** Publishes this node's mode and WireGuard settings as annotations, so that other nodes can configure their side. */
async function publishSettings(
  { client, podNetwork, nodeName, mode: configuredMode, localEndpoint, publicJoin }: NodeRoutesOptions,
  mode: PodNetworkMode,
  routes: readonly NodeRoute[],
  node: Observed<Node> | undefined,
): Promise<void> {
  const isEncrypted = mode === "wireguard" || routes.some((route) => route.mode === "wireguard");
  const desiredAnnotations = {
    [modeAnnotation]: mode === "auto" ? undefined : mode,
    [vxlanChosenAnnotation]: configuredMode === "vxlan" ? "true" : undefined,
    ...(publicJoin && { [wireguardDefaultAnnotation]: "true" }),
    [keyAnnotation]: isEncrypted ? await podNetwork.publicKey() : undefined,
    [roamingAnnotation]: isEncrypted && localEndpoint.mayRoam ? "true" : undefined,
  };
  const currentAnnotations = node?.metadata.annotations ?? {};
  const changedEntries = Object.entries(desiredAnnotations).filter(
    ([name, value]) => currentAnnotations[name] !== value,
  );
  if (node === undefined || changedEntries.length === 0) return;
  const annotations = Object.fromEntries(changedEntries.map(([name, value]) => [name, value ?? null]));
  await client.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", { metadata: { annotations } });
}
