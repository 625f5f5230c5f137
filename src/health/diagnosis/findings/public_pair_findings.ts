import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import {
  checkHandshakeCommand,
  internalIpOf,
  unencryptedPublicNodes,
  useWireguardCommand,
} from "../../../wherry_api/node/wireguard.ts";
import type { Finding } from "../finding.ts";

/** Reports the nodes that a version before 0.7.0 has joined at public addresses. They keep their network until told. */
export function publicPairFindings(nodes: readonly Observed<Node>[]): Finding[] {
  const names = unencryptedPublicNodes(nodes).map((node) => `${node.metadata.name} (${internalIpOf(node)})`);
  if (names.length === 0) return [];
  return [
    {
      id: "PodTrafficUnencrypted",
      severity: "high",
      finding: `pod traffic crosses a public network unencrypted, between ${names.sort().join(", ")}`,
      risk: "others on that network can read and forge visitors' requests and database queries between nodes",
      command: `${checkHandshakeCommand} && ${useWireguardCommand}   # checks the handshake, and only then switches to WireGuard; needs wireguard-tools and UDP port 51820 on each node`,
      autoFixable: false,
    },
  ];
}
