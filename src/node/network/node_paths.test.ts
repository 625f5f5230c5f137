import { expect, test } from "bun:test";
import {
  ipRouteArguments,
  kernelRouteText,
  nodePathOf,
  peersWithHandshake,
  vxlanDeviceCommand,
  vxlanFdbCommands,
  vxlanNeighbourCommands,
  wireguardConfig,
} from "./node_paths.ts";
import type { PodNetworkMode } from "./pod_network_mode.ts";
import { publicKeyOf } from "./real/wireguard_key.ts";

const route = { nodeName: "b", podCidr: "10.42.1.0/24", via: "198.51.100.2", mode: "auto" } as const;
const routeWithKey = { ...route, publicKey: "KEY" };
const underlay = { isOnLink: true, device: "eth0", mtu: 1500, linkMtu: 1500 };
const routeFor = (mode: PodNetworkMode, change: Partial<typeof underlay> = {}) =>
  ipRouteArguments(nodePathOf({ ...routeWithKey, mode }, { ...underlay, ...change }), "10.42.0.0/24");

test("two nodes on one network use a direct route, unless a tunnel is configured", () => {
  const direct = "10.42.1.0/24 via 198.51.100.2 proto 199";
  const tunnel = "10.42.1.0/24 via 10.42.1.0 dev wherry-vxlan onlink src 10.42.0.1 proto 199 mtu 1450";
  expect([routeFor("auto"), routeFor("routes")]).toEqual([direct, direct]);
  expect([routeFor("auto", { isOnLink: false }), routeFor("vxlan")]).toEqual([tunnel, tunnel]);
  expect(routeFor("wireguard")).toBe("10.42.1.0/24 dev wherry-wg src 10.42.0.1 proto 199 mtu 1440");
  expect(() => routeFor("routes", { isOnLink: false })).toThrow("node b (198.51.100.2) is on another network");
  expect(() => nodePathOf({ ...route, mode: "wireguard" }, underlay)).toThrow(
    "node b has not published a WireGuard key",
  );
});

test("a route uses the path MTU if it is smaller than the link MTU", () => {
  expect(routeFor("auto", { mtu: 1400 })).toEndWith("proto 199 mtu 1400");
  expect(routeFor("vxlan", { mtu: 1400 })).toEndWith("mtu 1350");
  expect(routeFor("auto", { linkMtu: 9000, mtu: 9000 })).not.toContain("mtu");
});

test("VXLAN neighbour and FDB entries are derived from the peers' pod CIDRs", () => {
  const nodePath = nodePathOf({ ...route, mode: "vxlan" }, underlay);
  const deviceCommand = vxlanDeviceCommand("198.51.100.2", "10.42.1.0/24");
  expect(deviceCommand).toStartWith("link add wherry-vxlan address 0a:58:0a:2a:01:00 type vxlan id 4242 dstport 4789");
  expect(vxlanNeighbourCommands([nodePath])).toEqual([
    "neigh replace 10.42.1.0 lladdr 0a:58:0a:2a:01:00 dev wherry-vxlan nud permanent",
  ]);
  expect(vxlanFdbCommands([nodePath])).toEqual([
    "fdb replace 0a:58:0a:2a:01:00 dev wherry-vxlan dst 198.51.100.2 self permanent",
  ]);
  expect(kernelRouteText(nodePath)).toBe("10.42.1.0/24 via 10.42.1.0");
});

test("the WireGuard configuration has each peer's key, allowed IPs and endpoint", () => {
  const config = wireguardConfig("OWN", [nodePathOf({ ...routeWithKey, mode: "wireguard" }, underlay)]);
  expect(config.split("\n")).toEqual([
    "[Interface]",
    "PrivateKey = OWN",
    "ListenPort = 51820",
    "[Peer]",
    "PublicKey = KEY",
    "AllowedIPs = 10.42.1.0/24",
    "Endpoint = 198.51.100.2:51820",
    "",
  ]);
  // The key pair was computed independently with X25519 and the base point 9 (RFC 7748).
  const [privateKey, expectedPublicKey] = [
    "77076d0a7318a57d3c16c17251b26645df4c2f92ebc0992ac177fba51db92c2a",
    "f8a9535a2d2ff605e8e144d54f4ef5c62313a2055dbb21fddd3fd9c299eb015d",
  ].map((hex) => Buffer.from(hex, "hex").toString("base64"));
  expect(publicKeyOf(privateKey ?? "")).toBe(expectedPublicKey ?? "");
});

test("a node that may be behind NAT sends WireGuard keepalives, and its peers omit its Endpoint after a handshake", () => {
  const underlay = { isOnLink: false, device: "eth0", mtu: 1500, linkMtu: 1500 };
  const peer = (publicKey: string, mayRoam: boolean) =>
    nodePathOf(
      { nodeName: "n", podCidr: "10.42.1.0/24", via: "192.0.2.8", mode: "wireguard", publicKey, mayRoam },
      underlay,
    );
  const handshakenPeers = peersWithHandshake("agent=\t1790000000\nnew=\t0\nserver=\t1790000000\n");
  const hasEndpoint = (key: string, mayRoam: boolean) =>
    wireguardConfig("k", [peer(key, mayRoam)], { handshakenPeers }).includes("Endpoint");
  expect([hasEndpoint("agent=", true), hasEndpoint("new=", true), hasEndpoint("server=", false)]).toEqual([
    false,
    true,
    true,
  ]);
  expect(wireguardConfig("k", [peer("server=", false)], { mayRoam: true })).toContain("PersistentKeepalive = 25\n");
  expect(wireguardConfig("k", [peer("agent=", true)])).not.toContain("PersistentKeepalive");
});
