import { afterEach, describe, expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { TestNode } from "../kubelet.test_support.ts";
import { forbiddenSysctlMessage } from "./sysctls.ts";

describe("a sysctl", () => {
  const problem = (name: string, overrides: Partial<PodSpec> = {}, allowed: string[] = []) =>
    forbiddenSysctlMessage(
      { containers: [], securityContext: { sysctls: [{ name, value: "1" }] }, ...overrides },
      allowed,
    );

  test("is admitted only if it is allowlisted and the pod does not share the affected kernel namespace with the host", () => {
    expect(problem("net.ipv4.tcp_syncookies")).toBeUndefined();
    expect(problem("net/ipv4/tcp_syncookies")).toBeUndefined();
    expect(problem("kernel.msgmax")).toBe('forbidden sysctl: "kernel.msgmax" not allowlisted');
    expect(problem("kernel.msgmax", {}, ["kernel.msg*"])).toBeUndefined();
    expect(problem("net/core/somaxconn", {}, ["net.core.somaxconn"])).toBeUndefined();
    expect(problem("net.ipv4.tcp_syncookies", { hostNetwork: true })).toEndWith("not allowed with host net enabled");
    expect(problem("kernel.shm_rmid_forced", { hostIPC: true })).toEndWith("not allowed with host ipc enabled");
  });
});

describe("a pod that bypasses the scheduler", () => {
  let node: TestNode;
  afterEach(() => node.stop());

  async function startNode(): Promise<TestNode> {
    node = new TestNode();
    node.start();
    await node.until(() => node.nodeReady(), "a ready node");
    return node;
  }
  const container = { name: "main", image: "busybox" };
  const specWithRequests = (requests: Record<string, string>) => ({
    containers: [{ ...container, resources: { requests } }],
  });
  const createRejectedPod = async (name: string, spec: Partial<PodSpec> & Pick<PodSpec, "containers">) => {
    await node.createPod(name, spec);
    await node.until(() => node.pod(name)?.status.phase === "Failed", `the rejection of ${name}`);
    return node.pod(name)?.status;
  };

  test("is rejected with Kubernetes' reason and message if it does not fit", async () => {
    await startNode();
    expect(await createRejectedPod("big", specWithRequests({ cpu: "900" }))).toMatchObject({
      reason: "OutOfcpu",
      message: "Pod was rejected: Node didn't have enough resource: cpu, requested: 900000, used: 0, capacity: 4000",
    });
    expect(
      await createRejectedPod("elsewhere", { containers: [container], nodeSelector: { no: "such" } }),
    ).toMatchObject({
      reason: "NodeAffinity",
      message: "Pod was rejected: Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector",
    });
    const sysctls = [{ name: "kernel.msgmax", value: "1" }];
    const sysctlStatus = await createRejectedPod("odd", { containers: [container], securityContext: { sysctls } });
    expect(sysctlStatus).toMatchObject({ reason: "SysctlForbidden", phase: "Failed" });
    expect(sysctlStatus?.conditions).toBeUndefined();
    expect(sysctlStatus?.containerStatuses).toBeUndefined();
    const appArmorProfile = { type: "RuntimeDefault" };
    expect(
      await createRejectedPod("confined", { containers: [container], securityContext: { appArmorProfile } }),
    ).toMatchObject({
      reason: "AppArmor",
    });
    expect(node.containers()).toEqual([]);
    await node.until(() => node.events("big").length === 1, "an event");
    expect(node.events("big")[0]).toStartWith("Warning OutOfcpu: Node didn't have enough resource: cpu");
  });

  test("competes for resources only with running pods, even after a kubelet restart", async () => {
    await startNode();
    await createRejectedPod("big", specWithRequests({ cpu: "900" }));
    await node.createPod("first", specWithRequests({ cpu: "3" }));
    await node.until(() => node.isReady("first"), "a pod that runs");
    expect(await createRejectedPod("second", specWithRequests({ cpu: "2" }))).toMatchObject({
      message: expect.stringContaining("requested: 2000, used: 3000, capacity: 4000"),
    });
    await node.stop();
    node.start();
    await node.createPod("third", specWithRequests({ cpu: "1" }));
    await node.until(() => node.isReady("third") && node.isReady("first"), "both pods");
    expect(node.pod("second")?.status.reason).toBe("OutOfcpu");
  });

  test("is rejected if another pod has its host port", async () => {
    await startNode();
    const containers = [{ ...container, ports: [{ containerPort: 80, hostPort: 8080 }] }];
    await node.createPod("first", { containers });
    await node.until(() => node.isReady("first"), "a pod that runs");
    expect(await createRejectedPod("second", { containers })).toMatchObject({ reason: "NodePorts" });
  });

  test("is checked against the node's current labels", async () => {
    await startNode();
    const stored = node.nodeObject();
    if (stored === undefined) throw new Error("no node");
    const labels = { ...stored.metadata.labels, disk: "fast" };
    await node.clock.complete(
      node.client.update(nodeKind, mutableCopy({ ...stored, metadata: { ...stored.metadata, labels } })),
      1000,
    );
    await node.createPod("picky", { containers: [container], nodeSelector: { disk: "fast" } });
    await node.until(() => node.isReady("picky"), "a pod that runs");
  });

  test("gets the environment variables of the `kubernetes` Service even with enableServiceLinks: false", async () => {
    await startNode();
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
      const env = node.docker.containers
        .get(node.runningContainerId(name))
        ?.config.env.map((variable) => variable.name);
      expect(env).toContain("KUBERNETES_SERVICE_HOST");
      expect(env?.includes("OTHER_SERVICE_HOST")).toBe(enableServiceLinks);
    }
  });

  test("is ready only when its sidecars are ready", async () => {
    await startNode();
    const readinessProbe = { httpGet: { path: "/", port: 80 }, periodSeconds: 1 };
    const sidecar = { ...container, name: "side", restartPolicy: "Always", readinessProbe };
    await node.createPod("pair", { initContainers: [sidecar], containers: [container] });
    await node.until(() => node.pod("pair")?.status.containerStatuses?.[0]?.ready === true, "a ready container");
    expect(node.pod("pair")?.status.conditions?.find(({ type }) => type === "Ready")).toMatchObject({
      status: "False",
      message: "containers with unready status: [side]",
    });
    node.httpStatusByUrl.set(`http://${node.pod("pair")?.status.podIP}:80/`, 200);
    await node.until(() => node.isReady("pair"), "a ready pod");
  });
});
