import { expect, test } from "bun:test";
import type { NetworkPolicyPeer, NetworkPolicyPort } from "../kinds/networking/network_policy.ts";
import { proxyNftRules } from "./ingress_proxy.ts";

const frontends = [80, 443].map((port) => ({ address: "192.0.2.1", port }));
const inputs = { clusterCidr: "10.42.0.0/16", frontends, namespaces: new Map() };

const namespacePeer = (name: string) => ({
  namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": name } },
});
const podPeer = (name: string) => ({ podSelector: { matchLabels: { "app.kubernetes.io/name": name } } });

test.each<[string, NetworkPolicyPeer[], NetworkPolicyPort[], number[]]>([
  ["the node", [{ ipBlock: { cidr: "192.0.2.0/24" } }], [], [80, 443]],
  ["one port of the node", [{ ipBlock: { cidr: "192.0.2.1/32" } }], [{ port: 400, endPort: 500 }], [443]],
  ["an ipBlock that excludes the node", [{ ipBlock: { cidr: "0.0.0.0/0", except: ["192.0.2.0/24"] } }], [], []],
  ["ingress-nginx", [namespacePeer("ingress-nginx")], [], [80, 443]],
  ["a named port of ingress-nginx", [namespacePeer("ingress-nginx")], [{ port: "https" }], [443]],
  ["Traefik's container port", [{ ...namespacePeer("kube-system"), ...podPeer("traefik") }], [{ port: 8000 }], [80]],
  ["Traefik in any namespace", [{ namespaceSelector: {}, ...podPeer("traefik") }], [{ port: 443 }], [443]],
  ["Traefik in the policy's own namespace", [podPeer("traefik")], [], []],
  ["DNS in kube-system", [namespacePeer("kube-system")], [{ port: 53 }, { port: 53, protocol: "UDP" }], []],
  ["UDP to ingress-nginx", [namespacePeer("ingress-nginx")], [{ protocol: "UDP" }], []],
  ["another namespace", [namespacePeer("monitoring")], [], []],
  ["port 8443 anywhere", [], [{ port: 8443 }], []],
])("an egress rule for %s allows the expected ports of the ingress proxy", (_, peers, ports, expected) => {
  const text = proxyNftRules({ peers, ports }, "shop", inputs).join("\n");
  expect([...text.matchAll(/192\.0\.2\.1 \. (\d+)/g)].map(([, port]) => Number(port)).sort((a, b) => a - b)).toEqual(
    expected,
  );
});
