import { expect, test } from "bun:test";
import { nothingPublished } from "../../../wherry_api/networking/relay_config.ts";
import { reviewRelayChange } from "./relay.ts";

const owner = { namespace: "shop", app: "shop" };
const none = { domains: [], ports: [] };
const allowList = "nginx.ingress.kubernetes.io/whitelist-source-range";

test.each<[Record<string, string>, boolean]>([
  [{}, false],
  [{ [allowList]: "192.168.0.0/16,10.1.2.3,fd00::/8" }, false],
  [{ [allowList]: "0.0.0.0/0" }, false],
  [{ [allowList]: "192.168.1.0/24, 198.51.100.7" }, true],
  [{ [allowList]: "192.0.0.0/8" }, true],
  [{ [allowList]: "2001:db8::1" }, true],
  [{ [allowList]: "198.51.100.7", "nginx.ingress.kubernetes.io/auth-type": "basic" }, false],
])("publishing a domain with the annotations %j is a hazard: %p", (annotations, isHazard) => {
  const rules = [{ host: "a.test", http: { paths: [{ path: "/" }] } }];
  const ingress = { kind: "Ingress", metadata: { annotations }, spec: { rules } };
  const change = { owner, add: { domains: ["a.test"], ports: [] }, withdraw: none };
  const { hazards, problems } = reviewRelayChange({ published: nothingPublished, change }, [ingress]);
  expect([hazards.map(({ id }) => id), problems]).toEqual([isHazard ? ["relay:a.test"] : [], []]);
});

test("a port that another app has published is refused", () => {
  const spec = { type: "LoadBalancer", selector: { "compose.wherry.io/project": "shop" }, ports: [{ port: 1883 }] };
  const published = { ...nothingPublished, ports: [{ port: 1883, owner: { namespace: "home", app: "mqtt" } }] };
  const change = { owner, add: { domains: [], ports: [1883] }, withdraw: none };
  const { problems } = reviewRelayChange({ published, change }, [{ kind: "Service", spec }]);
  expect(problems).toEqual([expect.stringContaining("belongs to the app mqtt")]);
});
