import type { Node } from "../../../kinds/core/node.ts";
import { ipv6Annotation, ipv6ChoiceOf, isPublishedService } from "../../../kinds/core/service/annotations.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { hostReportOf } from "../../../wherry_api/node/host_report.ts";
import type { Finding } from "../finding.ts";

/** Reports what a node keeps from IPv6 because of its owner's firewall rules. */
export function ipv6Findings(node: Observed<Node>, services: readonly Observed<Service>[]): Finding[] {
  const closed = hostReportOf(node)?.closedToIpv6 ?? [];
  const effects: string[] = [];
  const steps: string[] = [];
  if (closed.includes("ports") && services.some((one) => isPublishedService(one) && ipv6ChoiceOf(one) === "true")) {
    effects.push("IPv6 clients cannot reach published ports");
    steps.push(`to open a service's ports anyway, set its annotation ${ipv6Annotation} to "always"`);
  }
  if (closed.includes("pods")) {
    effects.push("apps and builds cannot reach IPv6 hosts");
    steps.push(
      "to give apps IPv6, repeat the rules for -i wherry0 in DOCKER-USER of ip6tables, and jump there from FORWARD",
    );
  }
  if (effects.length === 0) return [];
  const { name } = node.metadata;
  return [
    {
      id: "ClosedToIPv6",
      about: name,
      severity: "low",
      finding: `IPv6 is restricted on ${name}, because it would bypass your firewall rules in DOCKER-USER or a forward chain: ${steps.join("; ")}`,
      risk: effects.join(", and "),
      command: `iptables -S DOCKER-USER; ip6tables -S   # on ${name}`,
      autoFixable: false,
    },
  ];
}
