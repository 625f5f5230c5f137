import { expect, test } from "bun:test";
import { legacyNetworkFix, legacyPathHold, legacyUnavailablePorts } from "./legacy_text.ts";

const vxlan = "wherry annotate nodes --all --overwrite wherry.io/pod-network-default=vxlan";

test.each([
  ["Allow them: firewall-cmd --reload", "firewall-cmd --reload"],
  [`the pod network does not work from a to b, and run: ${vxlan}; another`, vxlan],
  ["the pod network does not work from a to b", "wherry doctor --nodes   # checks again"],
  ["Cannot set the routes", undefined],
])("the fix for an earlier release's %j", (message, command) => expect(legacyNetworkFix(message)).toBe(command));

test("an earlier release's ports and path holds are read from its messages", () => {
  const problems = ["port 80 is in use by nginx", "cannot listen on 0.0.0.0:443: denied"] as const;
  const advice = ": stop that process, or start this node with --disable ingress";
  expect(legacyUnavailablePorts(problems.join("; ") + advice)).toEqual([
    [80, problems[0]],
    [443, problems[1]],
  ]);
  const message =
    "the host path /a is held because b. If no restore is running, finish it with: c. To use the path as it is, run: d";
  expect(legacyPathHold(message)).toEqual({ path: "/a", reason: "b", finish: "c", cancel: "d" });
});
