import { expect, test } from "bun:test";
import { TestCluster } from "../registry/cluster.test_support.ts";
import { serviceIpv6Default } from "./service_ipv6.ts";

const service = (name: string, type: string, choice?: string) => ({
  metadata: { name, ...(choice && { annotations: { "wherry.io/ipv6": choice } }) },
  spec: { type, selector: { app: "web" }, ports: [{ port: 80 }] },
});

test("only a Service that is published while the server has IPv6 gets it by default", async () => {
  let hasIpv6 = false;
  const cluster = await TestCluster.started({ admission: [serviceIpv6Default(() => hasIpv6)] });
  const has = async (written: Promise<unknown>) => /"wherry.io\/ipv6":"(\w+)"/.exec(JSON.stringify(await written))?.[1];
  expect(await has(cluster.create("services", service("old", "NodePort")))).toBeUndefined();
  hasIpv6 = true;
  expect(await has(cluster.update("services", "old", service("old", "LoadBalancer")))).toBeUndefined();
  expect(await has(cluster.create("services", service("new", "LoadBalancer")))).toBe("true");
  expect(await has(cluster.create("services", service("closed", "NodePort", "false")))).toBe("false");
  expect(await has(cluster.create("services", service("inner", "ClusterIP")))).toBeUndefined();
  expect(await has(cluster.update("services", "inner", service("inner", "NodePort")))).toBe("true");
  await expect(cluster.create("services", service("typo", "NodePort", "yes"))).rejects.toThrow('is "yes": use');
});
