import { expect, test } from "bun:test";
import type { Node } from "../../../kinds/core/node.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { hostReportAnnotations } from "../../../wherry_api/node/host_report.ts";
import { ipv6Findings } from "./ipv6_findings.ts";

test.each<[string[], string, string[]]>([
  [[], "true", []],
  [["ports"], "always", []],
  [["ports"], "true", ["IPv6 clients cannot reach published ports"]],
  [["pods", "ports"], "false", ["apps and builds cannot reach IPv6 hosts"]],
])("a node that closes %j to IPv6, with a Service that says %s", (closedToIpv6, choice, risks) => {
  const annotations = hostReportAnnotations({ ports: [], networks: [], closedToIpv6 });
  const service = { metadata: { annotations: { "wherry.io/ipv6": choice } }, spec: { type: "LoadBalancer" } };
  // Safe casts: the check reads no other fields.
  const node = { metadata: { name: "a", annotations } } as unknown as Observed<Node>;
  expect(ipv6Findings(node, [service as unknown as Observed<Service>]).map(({ risk }) => risk)).toEqual(risks);
});
