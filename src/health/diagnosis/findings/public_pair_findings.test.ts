import { expect, test } from "bun:test";
import { nodeAt } from "../../../wherry_api/node/node.test_support.ts";
import { publicPairFindings } from "./public_pair_findings.ts";

const first = nodeAt(0, "11.0.0.1", { "wherry.io/pod-network": "vxlan" });

test("a public pair that an earlier version has joined is a high finding, which checks the handshake first", () => {
  const joinedLater = nodeAt(2, "11.0.0.3", { "wherry.io/wireguard-default": "true" });
  expect(publicPairFindings([first, nodeAt(1, "11.0.0.2"), joinedLater])).toMatchObject([
    {
      severity: "high",
      finding: expect.stringMatching(/between n0 \(11.0.0.1\), n1 \(11.0.0.2\)$/),
      command: expect.stringMatching(/^wherry doctor --wireguard && wherry annotate/),
    },
  ]);
});

test("a pair that is encrypted, chosen or not public is no such finding", () => {
  for (const other of [
    nodeAt(1, "11.0.0.2", { "wherry.io/wireguard-default": "true" }),
    nodeAt(1, "11.0.0.2", { "wherry.io/pod-network": "wireguard" }),
    nodeAt(1, "11.0.0.2", { "wherry.io/vxlan-chosen": "true" }),
    nodeAt(1, "192.0.2.2"),
    nodeAt(1, "10.0.0.2"),
  ])
    expect(publicPairFindings([first, other])).toEqual([]);
});
