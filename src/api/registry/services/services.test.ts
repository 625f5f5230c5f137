import { describe, expect, test } from "bun:test";
import { formatIpv4, parseIpv4 } from "../../../lib/ipv4.ts";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";
import { keyText } from "../storage/keys.ts";
import { dynamicBand, serviceAddresses } from "./address_range.ts";

const service = (name: string, spec: object = {}) => ({
  metadata: { name },
  spec: { selector: { app: name }, ports: [{ port: 80 }], ...spec },
});
const mergePatch = "application/merge-patch+json";

describe("a ClusterIP", () => {
  test("is allocated from the range, and is preserved by updates", async () => {
    const cluster = await TestCluster.started();
    const created = await cluster.create("services", service("web"));
    const ip = String(valueAt(created, "spec.clusterIP"));
    expect(valueAt(created, "spec.clusterIPs")).toEqual([ip]);
    const ipAsNumber = parseIpv4(ip) ?? 0;
    // The lowest 256 addresses are left for users to choose.
    expect(ipAsNumber).toBeGreaterThan(parseIpv4("10.43.1.0") ?? 0);
    expect(ipAsNumber).toBeLessThan(parseIpv4("10.43.255.255") ?? 0);
    const replaced = await cluster.update("services", "web", service("web", { ports: [{ port: 81 }] }));
    expect(valueAt(replaced, "spec.clusterIP")).toBe(ip);
  });

  test("is rejected with Kubernetes' message if it is in use, and is freed when its Service is deleted", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("services", service("web", { clusterIP: "10.43.0.10" }));
    const error = await rejectionOf(cluster.create("services", service("shop", { clusterIP: "10.43.0.10" })));
    expect([error.code, error.message]).toEqual([
      422,
      'Service "shop" is invalid: spec.clusterIPs: Invalid value: ["10.43.0.10"]: failed to allocate IP 10.43.0.10: provided IP is already allocated',
    ]);
    await cluster.delete("services", "web");
    await cluster.create("services", service("shop", { clusterIP: "10.43.0.10" }));
  });

  test("is rejected if its IP family is unsupported, except for a headless Service without a selector", async () => {
    const cluster = await TestCluster.started();
    const errorFor = async (spec: object) =>
      (await rejectionOf(cluster.create("services", service("six", spec)))).message;
    const notConfiguredMessage =
      'Service "six" is invalid: spec.ipFamilies[0]: Invalid value: "IPv6": not configured on this cluster';
    expect(await errorFor({ ipFamilies: ["IPv6"] })).toBe(notConfiguredMessage);
    expect(await errorFor({ ipFamilies: ["IPv6"], clusterIP: "None" })).toBe(notConfiguredMessage);
    expect(await errorFor({ ipFamilies: ["IPv6", "IPv4"], ipFamilyPolicy: "PreferDualStack" })).toBe(
      notConfiguredMessage,
    );
    expect(await errorFor({ ipFamilyPolicy: "RequireDualStack" })).toBe(
      'Service "six" is invalid: spec.ipFamilyPolicy: Invalid value: "RequireDualStack": this cluster is not configured for dual-stack services',
    );
    expect(await errorFor({ clusterIP: "fd00::5" })).toBe(
      'Service "six" is invalid: spec.clusterIPs[0]: Invalid value: ["fd00::5"]: IPv6 is not configured on this cluster',
    );
    await cluster.create("services", service("one", { ipFamilyPolicy: "PreferDualStack" }));
    await cluster.create("services", service("two", { clusterIP: "None", ipFamilies: ["IPv6"], selector: undefined }));
  });

  test("has an IPAddress object for as long as its Service exists", async () => {
    const cluster = await TestCluster.started();
    const watch = cluster.watch("ipaddresses");
    await cluster.create("services", service("web", { clusterIP: "10.43.0.10" }));
    expect(await watch.nextSummaries(1)).toEqual(["ADDED 10.43.0.10"]);
    expect(await cluster.get("ipaddresses", "10.43.0.10")).toMatchObject({
      kind: "IPAddress",
      spec: { parentRef: { resource: "services", namespace: "default", name: "web" } },
    });
    const error = await rejectionOf(cluster.delete("ipaddresses", "10.43.0.10"));
    expect([error.code, error.message]).toEqual([
      403,
      'ipaddresses.networking.k8s.io "10.43.0.10" is forbidden: it is the address of the Service default/web',
    ]);
    await cluster.delete("services", "web");
    expect(await watch.nextSummaries(1)).toEqual(["DELETED 10.43.0.10"]);
  });

  test("cannot be requested if an IPAddress object already reserves it for another owner", async () => {
    const cluster = await TestCluster.started();
    const parentRef = { group: "gateway.networking.k8s.io", resource: "gateways", namespace: "default", name: "door" };
    await cluster.create("ipaddresses", { metadata: { name: "10.43.0.10" }, spec: { parentRef } });
    expect((await rejectionOf(cluster.create("services", service("web", { clusterIP: "10.43.0.10" })))).code).toBe(422);
    await cluster.delete("ipaddresses", "10.43.0.10");
    await cluster.create("services", service("web", { clusterIP: "10.43.0.10" }));
  });

  test("is rejected if it is outside the range", async () => {
    const cluster = await TestCluster.started();
    const error = await rejectionOf(cluster.create("services", service("web", { clusterIP: "192.168.1.1" })));
    expect(error.message).toContain(
      "failed to allocate IP 192.168.1.1: the provided IP (192.168.1.1) is not in the valid range. The range of valid IPs is 10.43.0.0/16",
    );
    expect((await rejectionOf(cluster.create("services", service("web", { clusterIP: "10.43.255.255" })))).code).toBe(
      422,
    );
  });

  test("is not allocated to headless or ExternalName Services, and is allocated or freed when the type changes", async () => {
    const cluster = await TestCluster.started();
    const headless = await cluster.create("services", service("web", { clusterIP: "None" }));
    expect(valueAt(headless, "spec.clusterIP")).toBe("None");
    const external = { type: "ExternalName", externalName: "example.com", ports: undefined };
    expect(valueAt(await cluster.create("services", service("shop", external)), "spec.clusterIP")).toBeUndefined();
    const changed = await cluster.patch("services", "shop", mergePatch, {
      spec: { type: "ClusterIP", externalName: null, ports: [{ port: 80 }] },
    });
    expect(valueAt(changed, "spec.clusterIP")).toStartWith("10.43.");
    const externalAgain = await cluster.patch("services", "shop", mergePatch, {
      spec: { type: "ExternalName", externalName: "example.com" },
    });
    expect(valueAt(externalAgain, "spec.clusterIP")).toBeUndefined();
    const ip = String(valueAt(changed, "spec.clusterIP"));
    await cluster.create("services", service("heir", { clusterIP: ip }));
  });

  test("is allocated to only one of two concurrent requests", async () => {
    const cluster = await TestCluster.started();
    const create = (name: string) => cluster.create("services", service(name, { clusterIP: "10.43.0.10" }));
    cluster.store.beforeTxn = async () => {
      await create("quick");
    };
    expect((await rejectionOf(create("slow"))).message).toContain("provided IP is already allocated");
    expect(await cluster.list("services")).toHaveLength(1);
  });

  test("is replaced by another free address if a concurrent request takes the first choice", async () => {
    const cluster = await TestCluster.started();
    cluster.store.beforeTxn = async (request) => {
      // A concurrent write takes the address that was picked.
      const ipAddressWrites = request.success.filter(
        (operation) => operation.type === "put" && keyText(operation.key).includes("/ipaddresses/"),
      );
      await cluster.store.txn({ compare: [], success: ipAddressWrites, failure: [] });
    };
    await cluster.create("services", service("web"));
    expect(await cluster.list("services")).toHaveLength(1);
    expect(await cluster.list("ipaddresses")).toHaveLength(2);
  });

  test("allocation fails with a clear error once every address is in use", async () => {
    const cluster = await TestCluster.started({ serviceCidr: "10.43.0.0/29" });
    const allocated = new Set<unknown>();
    for (let at = 0; at < 6; at++)
      allocated.add(valueAt(await cluster.create("services", service(`web-${at}`)), "spec.clusterIP"));
    expect([...allocated].sort()).toEqual([1, 2, 3, 4, 5, 6].map((last) => `10.43.0.${last}`));
    const error = await rejectionOf(cluster.create("services", service("more")));
    expect(error.message).toBe("Internal error occurred: failed to allocate a serviceIP: range is full");
  });

  test("is never allocated twice when two servers share a small range", async () => {
    const serviceCidr = "10.43.0.0/27";
    const firstServer = await TestCluster.started({ serviceCidr });
    // Both servers use the same random numbers on purpose, so they pick the same addresses.
    const secondServer = new TestCluster({ serviceCidr, store: firstServer.store });
    const creates = Array.from({ length: 30 }, (_, at) =>
      (at % 2 === 0 ? firstServer : secondServer).create("services", service(`web-${at}`)),
    );
    const addresses = (await Promise.all(creates)).map((each) => valueAt(each, "spec.clusterIP"));
    expect(new Set(addresses).size).toBe(30);
  });

  test("is still seen as allocated by a server that starts later", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("services", service("web", { clusterIP: "10.43.0.10" }));
    const laterServer = new TestCluster({ store: cluster.store });
    expect((await rejectionOf(laterServer.create("services", service("shop", { clusterIP: "10.43.0.10" })))).code).toBe(
      422,
    );
  });
});

describe("a node port", () => {
  test("is allocated, rejected if it is in use or out of range, and released", async () => {
    const cluster = await TestCluster.started();
    const created = await cluster.create("services", service("web", { type: "NodePort" }));
    const nodePort = Number(valueAt(created, "spec.ports.0.nodePort"));
    expect(nodePort).toBeGreaterThanOrEqual(30000);
    expect(nodePort).toBeLessThanOrEqual(32767);
    const serviceWithTakenPort = service("shop", { type: "NodePort", ports: [{ port: 80, nodePort }] });
    expect((await rejectionOf(cluster.create("services", serviceWithTakenPort))).message).toBe(
      `Service "shop" is invalid: spec.ports[0].nodePort: Invalid value: ${nodePort}: provided port is already allocated`,
    );
    const serviceWithPortOutOfRange = service("shop", { type: "NodePort", ports: [{ port: 80, nodePort: 80 }] });
    expect((await rejectionOf(cluster.create("services", serviceWithPortOutOfRange))).message).toContain(
      "provided port is not in the valid range. The range of valid ports is 30000-32767",
    );
    await cluster.patch("services", "web", mergePatch, { spec: { type: "ClusterIP", externalTrafficPolicy: null } });
    await cluster.create("services", serviceWithTakenPort);
  });

  test("is shared by TCP and UDP ports with the same number", async () => {
    const cluster = await TestCluster.started();
    const ports = [
      { name: "tcp", port: 53, protocol: "TCP" },
      { name: "udp", port: 53, protocol: "UDP" },
      { name: "other", port: 54, protocol: "UDP" },
    ];
    const created = await cluster.create("services", service("dns", { type: "NodePort", ports }));
    const [tcp, udp, other] = [0, 1, 2].map((at) => valueAt(created, `spec.ports.${at}.nodePort`));
    expect(udp).toBe(tcp);
    expect(other).not.toBe(tcp);
  });
});

describe("ranges", () => {
  test("are computed from a CIDR", () => {
    const range = serviceAddresses("10.43.0.0/16");
    expect([formatIpv4(range.first), formatIpv4(range.last)]).toEqual(["10.43.0.1", "10.43.255.254"]);
    expect(formatIpv4(dynamicBand(range, 16, 256).first)).toBe("10.43.1.1");
    expect(serviceAddresses("192.168.7.9/30")).toEqual({
      first: parseIpv4("192.168.7.9") ?? 0,
      last: parseIpv4("192.168.7.10") ?? 0,
    });
    for (const bad of ["10.43.0.0", "10.43.0.0/33", "fd00::/112", "10.43.0/16", ""])
      expect(() => serviceAddresses(bad)).toThrow("expected an IPv4 network between /8 and /30");
  });
});

test("addresses come from an additional ServiceCIDR when the default range is full", async () => {
  const cluster = await TestCluster.started({ serviceCidr: "10.43.0.0/30" });
  const allocate = async (name: string) => valueAt(await cluster.create("services", service(name)), "spec.clusterIP");
  await cluster.create("servicecidrs", { metadata: { name: "more" }, spec: { cidrs: ["10.99.0.0/30"] } });
  expect([await allocate("first"), await allocate("a")].sort()).toEqual(["10.43.0.1", "10.43.0.2"]);
  expect([await allocate("b"), await allocate("c")].sort()).toEqual(["10.99.0.1", "10.99.0.2"]);
  expect((await rejectionOf(allocate("d"))).message).toContain("range is full");
});

test("no new addresses are allocated from a terminating ServiceCIDR, but its Services can be updated", async () => {
  const cluster = await TestCluster.started();
  const metadata = { name: "more", finalizers: ["example.com/hold"] };
  await cluster.create("servicecidrs", { metadata, spec: { cidrs: ["10.99.0.0/24"] } });
  await cluster.create("services", service("web", { clusterIP: "10.99.0.5" }));
  await cluster.delete("servicecidrs", "more");
  const error = await rejectionOf(cluster.create("services", service("late", { clusterIP: "10.99.0.6" })));
  expect(error.message).toContain("not in the valid range");
  const updated = await cluster.update("services", "web", service("web", { ports: [{ port: 81 }] }));
  expect(valueAt(updated, "spec.clusterIP")).toBe("10.99.0.5");
});
