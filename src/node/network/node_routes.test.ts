import { expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { nodeAt } from "../../wherry_api/node/node.test_support.ts";
import { hasWireguardDefault, isPublicAndAutomatic } from "../../wherry_api/node/wireguard.ts";
import { TestNode } from "../kubelet.test_support.ts";
import { preferredMode, routesOf } from "./node_routes.ts";
import type { PodNetworkMode } from "./pod_network_mode.ts";

const node = (name: string, podCIDR: string | undefined, address: string | undefined) => ({
  apiVersion: "v1",
  kind: "Node",
  metadata: { name, uid: name, resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z" },
  spec: podCIDR === undefined ? {} : { podCIDR },
  status: address === undefined ? {} : { addresses: [{ type: "InternalIP", address }] },
});

test("there is a route to every other node that has a pod CIDR and an IP", () => {
  const nodes = [
    node("n3", "10.42.2.0/24", "192.0.2.3"),
    node("n1", "10.42.0.0/24", "192.0.2.1"),
    node("n2", "10.42.1.0/24", "192.0.2.2"),
    node("n4", undefined, "192.0.2.4"),
    node("n5", "10.42.4.0/24", undefined),
  ];
  expect(routesOf(nodes, "n1", "auto")).toEqual([
    { nodeName: "n2", podCidr: "10.42.1.0/24", via: "192.0.2.2", mode: "auto" },
    { nodeName: "n3", podCidr: "10.42.2.0/24", via: "192.0.2.3", mode: "auto" },
  ]);
});

test("two nodes that prefer different network modes agree on one mode", () => {
  const nodeWithMode = (name: string, preference: string) => {
    const plain = node(name, `10.42.${name.slice(1)}.0/24`, "192.0.2.9");
    return { ...plain, metadata: { ...plain.metadata, annotations: { "wherry.io/pod-network": preference } } };
  };
  const nodes = [
    nodeWithMode("n1", "vxlan"),
    nodeWithMode("n2", "wireguard"),
    nodeWithMode("n3", "auto"),
    nodeWithMode("n4", "unknown-mode"),
  ];
  const modes = (ownName: string, mode: PodNetworkMode) => routesOf(nodes, ownName, mode).map((route) => route.mode);
  expect(modes("n1", "vxlan")).toEqual(["wireguard", "vxlan", "vxlan"]);
  expect(modes("n2", "wireguard")).toEqual(["wireguard", "wireguard", "wireguard"]);
  expect(modes("n3", "auto")).toEqual(["vxlan", "wireguard", "auto"]);
});

test("both ends of a path choose VXLAN if either node is new, unless the owner has chosen otherwise", () => {
  /** The mode of the path as each end sees it. A node of an earlier release is never new. */
  const modesOf = (...pair: { isNew: boolean; configured: PodNetworkMode }[]) => {
    const nodesWith = (published: readonly PodNetworkMode[]) =>
      pair.map(({ isNew }, at) => {
        const plain = node(`n${at}`, `10.42.${at}.0/24`, `192.0.2.${at + 1}`);
        const annotations = {
          "wherry.io/pod-network": published[at] ?? "auto",
          ...(isNew && { "wherry.io/pod-network-default": "vxlan" }),
        };
        return { ...plain, metadata: { ...plain.metadata, annotations } };
      });
    const before = nodesWith(pair.map(({ configured }) => configured));
    const preferred = pair.map(({ configured }, at) => preferredMode(before, `n${at}`, configured));
    return preferred.flatMap((mode, at) => routesOf(nodesWith(preferred), `n${at}`, mode).map((route) => route.mode));
  };
  const existing = { isNew: false, configured: "auto" } as const;
  const added = { isNew: true, configured: "auto" } as const;
  expect(modesOf(existing, existing)).toEqual(["auto", "auto"]);
  expect(modesOf(existing, added)).toEqual(["vxlan", "vxlan"]);
  expect(modesOf(added, added)).toEqual(["vxlan", "vxlan"]);
  for (const configured of ["routes", "vxlan", "wireguard"] as const)
    for (const isNew of [false, true]) expect(modesOf({ isNew, configured }, added)).toEqual([configured, configured]);
});

test("a pair uses WireGuard if both are public and automatic, and either has joined that way", () => {
  const automatic = { "wherry.io/pod-network": "vxlan", "wherry.io/pod-network-default": "vxlan" };
  const joined = { ...automatic, "wherry.io/wireguard-default": "true" };
  const joinedNode = nodeAt(1, "11.0.0.2", joined);
  const modesWith = (other: ReturnType<typeof nodeAt>, configured: PodNetworkMode = "auto", second = joinedNode) => {
    const nodes = [other, second];
    return nodes.flatMap((own) => {
      const { name } = own.metadata;
      const side = { isPublicAndAutomatic: isPublicAndAutomatic(own), hasWireguardDefault: hasWireguardDefault(own) };
      const mode = preferredMode(nodes, name, own === other ? configured : "auto");
      return routesOf(nodes, name, mode, side).map((route) => route.mode);
    });
  };
  expect(modesWith(nodeAt(0, "11.0.0.1", automatic))).toEqual(["wireguard", "wireguard"]);
  expect(modesWith(nodeAt(0, "11.0.0.1"))).toEqual(["wireguard", "wireguard"]);
  for (const address of ["192.168.1.5", "100.64.0.1", "192.0.2.1"])
    expect(modesWith(nodeAt(0, address, automatic))).toEqual(["vxlan", "vxlan"]);
  const chosen = nodeAt(0, "11.0.0.1", { ...automatic, "wherry.io/vxlan-chosen": "true" });
  expect(modesWith(chosen, "vxlan")).toEqual(["vxlan", "vxlan"]);
  const routed = nodeAt(0, "11.0.0.1", { "wherry.io/pod-network": "routes" });
  const following = nodeAt(1, "11.0.0.2", { "wherry.io/wireguard-default": "true" });
  expect(modesWith(routed, "routes", following)).toEqual(["routes", "routes"]);
  // An earlier version has joined these.
  expect(modesWith(nodeAt(0, "11.0.0.1", automatic), "auto", nodeAt(1, "11.0.0.2", automatic))).toEqual([
    "vxlan",
    "vxlan",
  ]);
  expect(modesWith(nodeAt(0, "11.0.0.1"), "auto", nodeAt(1, "11.0.0.2"))).toEqual(["auto", "auto"]);
});

test("the earlier routes are applied again if a change fails and is then undone", async () => {
  const own = new TestNode();
  const { clock, client, network } = own;
  const { metadata, spec, status } = mutableCopy(nodeAt(1, "192.0.2.8"));
  await clock.complete(client.create(nodeKind, { metadata: { name: metadata.name }, spec, status }), 1000);
  own.start();
  await clock.advance(20_000);
  const before = network.routes;
  expect(before).toHaveLength(1);
  const setPodCidr = (podCIDR: string) =>
    clock.complete(client.patch(nodeKind, { name: "n1" }, "application/merge-patch+json", { spec: { podCIDR } }), 1000);
  // A change that fails has already removed the earlier route.
  network.remainingFailures = 1;
  network.routes = [];
  await setPodCidr("10.42.2.0/24");
  await clock.advance(100);
  await setPodCidr("10.42.1.0/24");
  await clock.advance(20_000);
  expect(network.routes).toEqual(before);
  await own.stop();
});
