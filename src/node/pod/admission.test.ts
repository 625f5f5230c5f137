import { afterEach, describe, expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { editable } from "../../kinds/kind.ts";
import { NodeInTest } from "../kubelet.test_support.ts";
import { forbiddenSysctl } from "./sysctls.ts";

describe("a kernel setting", () => {
  const refusal = (name: string, more: Partial<PodSpec> = {}, allowed: string[] = []) =>
    forbiddenSysctl({ containers: [], securityContext: { sysctls: [{ name, value: "1" }] }, ...more }, allowed);

  test("is let through if it is safe or allowed, and belongs to a namespace of the pod's own", () => {
    expect(refusal("net.ipv4.tcp_syncookies")).toBeUndefined();
    expect(refusal("net/ipv4/tcp_syncookies")).toBeUndefined();
    expect(refusal("kernel.msgmax")).toBe('forbidden sysctl: "kernel.msgmax" not allowlisted');
    expect(refusal("kernel.msgmax", {}, ["kernel.msg*"])).toBeUndefined();
    expect(refusal("net/core/somaxconn", {}, ["net.core.somaxconn"])).toBeUndefined();
    expect(refusal("net.ipv4.tcp_syncookies", { hostNetwork: true })).toEndWith("not allowed with host net enabled");
    expect(refusal("kernel.shm_rmid_forced", { hostIPC: true })).toEndWith("not allowed with host ipc enabled");
  });
});

describe("a pod that comes past the scheduler", () => {
  let node: NodeInTest;
  afterEach(() => node.stop());

  async function started(): Promise<NodeInTest> {
    node = new NodeInTest();
    node.start();
    await node.until(() => node.nodeReady(), "a ready node");
    return node;
  }
  const container = { name: "main", image: "busybox" };
  const asking = (requests: Record<string, string>) => ({ containers: [{ ...container, resources: { requests } }] });
  const failed = async (name: string, spec: Partial<PodSpec> & Pick<PodSpec, "containers">) => {
    await node.createPod(name, spec);
    await node.until(() => node.pod(name)?.status.phase === "Failed", `the refusal of ${name}`);
    return node.pod(name)?.status;
  };

  test("is refused where it does not fit, by Kubernetes' words, and nothing is made for it", async () => {
    await started();
    expect(await failed("big", asking({ cpu: "900" }))).toMatchObject({
      reason: "OutOfcpu",
      message: "Pod was rejected: Node didn't have enough resource: cpu, requested: 900000, used: 0, capacity: 4000",
    });
    expect(await failed("elsewhere", { containers: [container], nodeSelector: { no: "such" } })).toMatchObject({
      reason: "NodeAffinity",
      message: "Pod was rejected: Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector",
    });
    const sysctls = [{ name: "kernel.msgmax", value: "1" }];
    const odd = await failed("odd", { containers: [container], securityContext: { sysctls } });
    expect(odd).toMatchObject({ reason: "SysctlForbidden", phase: "Failed" });
    expect(odd?.conditions).toBeUndefined();
    expect(odd?.containerStatuses).toBeUndefined();
    const appArmorProfile = { type: "RuntimeDefault" };
    expect(await failed("confined", { containers: [container], securityContext: { appArmorProfile } })).toMatchObject({
      reason: "AppArmor",
    });
    expect(node.containers()).toEqual([]);
    await node.until(() => node.events("big").length === 1, "an event");
    expect(node.events("big")[0]).toStartWith("Warning OutOfcpu: Node didn't have enough resource: cpu");
  });

  test("has the room of those that were refused or have ended, not of those that run, and keeps its place", async () => {
    await started();
    await failed("big", asking({ cpu: "900" }));
    await node.createPod("first", asking({ cpu: "3" }));
    await node.until(() => node.isReady("first"), "a pod that runs");
    expect(await failed("second", asking({ cpu: "2" }))).toMatchObject({
      message: expect.stringContaining("requested: 2000, used: 3000, capacity: 4000"),
    });
    await node.stop();
    node.start();
    await node.createPod("third", asking({ cpu: "1" }));
    await node.until(() => node.isReady("third") && node.isReady("first"), "both pods");
    expect(node.pod("second")?.status.reason).toBe("OutOfcpu");
  });

  test("is refused a port of the node that another pod has", async () => {
    await started();
    const containers = [{ ...container, ports: [{ containerPort: 80, hostPort: 8080 }] }];
    await node.createPod("first", { containers });
    await node.until(() => node.isReady("first"), "a pod that runs");
    expect(await failed("second", { containers })).toMatchObject({ reason: "NodePorts" });
  });

  test("is held against the node's labels as they are by then", async () => {
    await started();
    const stored = node.node();
    if (stored === undefined) throw new Error("no node");
    const labels = { ...stored.metadata.labels, disk: "fast" };
    await node.clock.complete(
      node.client.update(nodeKind, editable({ ...stored, metadata: { ...stored.metadata, labels } })),
      1000,
    );
    await node.createPod("picky", { containers: [container], nodeSelector: { disk: "fast" } });
    await node.until(() => node.isReady("picky"), "a pod that runs");
  });

  test("finds the API by its environment, also when it wants to know of no other Service", async () => {
    await started();
    for (const [name, clusterIP] of [
      ["kubernetes", "10.43.0.1"],
      ["other", "10.43.0.9"],
    ] as const)
      await node.clock.complete(
        node.client.create(serviceKind, {
          metadata: { name, namespace: "default" },
          spec: { clusterIP, ports: [{ port: 443 }] },
        }),
        1000,
      );
    for (const enableServiceLinks of [true, false]) {
      const name = `links-${enableServiceLinks}`;
      await node.createPod(name, { containers: [{ ...container, name }], enableServiceLinks });
      await node.until(() => node.isReady(name), "a pod that runs");
      const env = node.engine.containers.get(node.containerOf(name))?.config.env.map((variable) => variable.name);
      expect(env).toContain("KUBERNETES_SERVICE_HOST");
      expect(env?.includes("OTHER_SERVICE_HOST")).toBe(enableServiceLinks);
    }
  });

  test("is ready only when its sidecars are", async () => {
    await started();
    const readinessProbe = { httpGet: { path: "/", port: 80 }, periodSeconds: 1 };
    const sidecar = { ...container, name: "side", restartPolicy: "Always", readinessProbe };
    await node.createPod("pair", { initContainers: [sidecar], containers: [container] });
    await node.until(() => node.pod("pair")?.status.containerStatuses?.[0]?.ready === true, "a ready container");
    expect(node.pod("pair")?.status.conditions?.find(({ type }) => type === "Ready")).toMatchObject({
      status: "False",
      message: "containers with unready status: [side]",
    });
    node.http.set(`http://${node.pod("pair")?.status.podIP}:80/`, 200);
    await node.until(() => node.isReady("pair"), "a ready pod");
  });
});
