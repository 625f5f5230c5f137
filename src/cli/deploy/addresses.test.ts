import { expect, test } from "bun:test";
import type { Node } from "../../kinds/core/node.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { hostReportAnnotations } from "../../wherry_api/node/host_report.ts";
import { publishedAddresses } from "./addresses.ts";

function published(ip: string, annotations: object, spec: object, closedToIpv6: string[]) {
  const report = { ports: [], networks: [], ipv6Addresses: ["2001:db8::7"], closedToIpv6 };
  const node = { metadata: { annotations: hostReportAnnotations(report) }, status: { addresses: [{ address: ip }] } };
  const service = {
    metadata: { annotations: { "wherry.io/ipv6": "true", ...annotations } },
    spec: { selector: {}, ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: [{ ip }] } },
  };
  // Safe casts: no other fields are read.
  return publishedAddresses(service as unknown as Observed<Service>, [node as unknown as Observed<Node>]);
}

test.each<[object, string[]]>([
  [{}, ["pods"]],
  [{ "wherry.io/ipv6": "always" }, ["ports"]],
])("shows the IPv6 address of an open port: %j", (annotations, closed) => {
  expect(published("192.0.0.8", annotations, {}, closed)).toEqual({ addresses: ["[2001:db8::7]:80"], remarks: [] });
  expect(published("192.0.2.7", annotations, {}, closed)).toEqual({
    addresses: ["192.0.2.7:80"],
    remarks: ["Also over IPv6: [2001:db8::7]:80"],
  });
});

test.each<[string, object, object, string[]]>([
  ["bound to IPv4", { "wherry.io/ipv4-only-ports": "80/TCP" }, {}, []],
  ["closed to IPv6", { "wherry.io/ipv6": "false" }, {}, []],
  ["source ranges", {}, { loadBalancerSourceRanges: ["192.0.2.0/24"] }, []],
  ["is Local", {}, { externalTrafficPolicy: "Local" }, []],
  ["firewall rules", {}, {}, ["ports"]],
])("shows no IPv6 address of a closed port, and warns if it has no other: %s", (reason, annotations, spec, closed) => {
  expect(published("192.0.0.8", annotations, spec, closed)).toEqual({
    addresses: [],
    remarks: [expect.objectContaining({ type: "warning", text: expect.stringContaining(reason) })],
  });
  expect(published("192.0.2.7", annotations, spec, closed)).toEqual({ addresses: ["192.0.2.7:80"], remarks: [] });
});

test.each<[string, string | undefined, object, object]>([
  ["the floating address", "192.0.2.10", {}, { addresses: ["192.0.2.10:1883"], remarks: [] }],
  ["every server", undefined, {}, { addresses: ["192.0.2.1:1883"], remarks: ["Also at: 192.0.2.2:1883"] }],
  [
    "every server, with source ranges",
    "192.0.2.10",
    { loadBalancerSourceRanges: ["192.0.2.0/24"] },
    { addresses: ["192.0.2.1:1883"], remarks: ["Also at: 192.0.2.2:1883"] },
  ],
])("on several servers, a port is shown at %s", (_, floatingAddress, spec, expected) => {
  const service = {
    metadata: { annotations: { "wherry.io/all-addresses": "true" } },
    spec: { selector: {}, ports: [{ port: 1883 }], ...spec },
    status: { loadBalancer: { ingress: [{ ip: "192.0.2.1" }, { ip: "192.0.2.2" }] } },
  };
  expect<object>(publishedAddresses(service as unknown as Observed<Service>, [], floatingAddress)).toEqual(expected);
});
