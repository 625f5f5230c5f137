import { expect, test } from "bun:test";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { mayRouteForOthers } from "./pod_privileges.ts";

const podWith = (securityContext: object, list = "containers", labels = {}) =>
  ({
    metadata: { labels },
    spec: { containers: [{ name: "plain" }], [list]: [{ name: "plain" }, { name: "vpn", securityContext }] },
  }) as unknown as Observed<Pod>;
const adding = (name: string) => ({ capabilities: { add: [name] } });

test("only a privileged container or NET_ADMIN exempts a pod from the source check, and never in a fork", () => {
  for (const context of [{ privileged: true }, ...["NET_ADMIN", "CAP_NET_ADMIN", "net_admin", "ALL"].map(adding)]) {
    expect(mayRouteForOthers(podWith(context))).toBe(true);
    expect(mayRouteForOthers(podWith(context, "initContainers"))).toBe(true);
    expect(mayRouteForOthers(podWith(context, "containers", { "wherry.io/fork-of": "shop" }))).toBe(false);
  }
  for (const context of [{}, { privileged: false }, adding("NET_RAW"), { capabilities: { drop: ["NET_ADMIN"] } }])
    expect(mayRouteForOthers(podWith(context))).toBe(false);
});
