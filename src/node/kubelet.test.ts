import { afterEach, describe, expect, test } from "bun:test";
import { configMapKind } from "../kinds/core/config_map.ts";
import { podKind } from "../kinds/core/pod.ts";
import { secretKind } from "../kinds/core/secret.ts";
import { simHostInfo } from "../sim/devices/host.ts";
import { scriptedContainer, TestNode, web } from "./kubelet.test_support.ts";

let node: TestNode;
afterEach(() => node.stop());

async function startNode(seed = 1): Promise<TestNode> {
  node = new TestNode(seed);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  return node;
}

describe("a pod that is bound to the node", () => {
  test("runs, becomes ready, gets an IP and has events", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    const before = node.clock.monotonicMs();
    await node.until(() => node.isReady("web"), "a ready pod");
    // 350 ms is just enough to start the sandbox and then the container, so this checks that the rest of the pod's
    // setup runs in parallel.
    expect(node.clock.monotonicMs() - before).toBeLessThan(350);
    const status = node.pod("web")?.status;
    expect(status?.phase).toBe("Running");
    expect(status?.podIP).toBe("10.42.0.2");
    expect(status?.hostIP).toBe("192.0.2.7");
    expect(status?.containerStatuses?.[0]).toMatchObject({
      name: "web",
      ready: true,
      started: true,
      restartCount: 0,
      image: "nginx",
    });
    expect(status?.conditions?.map(({ type, status: value }) => `${type}=${value}`)).toEqual([
      "PodReadyToStartContainers=True",
      "Initialized=True",
      "Ready=True",
      "ContainersReady=True",
      "PodScheduled=True",
    ]);
    await node.until(() => node.events("web").length === 3, "three events");
    expect(node.events("web")).toEqual([
      'Normal Pulled: Container image "nginx" already present on machine and can be accessed by the pod',
      "Normal Created: Container created",
      "Normal Started: Container started",
    ]);
    expect(node.network.addressByPodUid.get(node.pod("web")?.metadata.uid ?? "")).toBe("10.42.0.2/24");
  });

  test("gets an /etc/hosts with its name and IP, and the node's current resolv.conf", async () => {
    await startNode();
    const uid = await node.createPod("web", {
      containers: [web],
      hostAliases: [{ ip: "192.0.2.9", hostnames: ["friend"] }],
    });
    await node.until(() => node.isReady("web"), "a ready pod");
    expect(node.files.text(`/data/kubelet/pods/${uid}/etc-hosts`)).toContain("10.42.0.2\tweb\n");
    expect(node.files.text(`/data/kubelet/pods/${uid}/etc-hosts`)).toContain("192.0.2.9\tfriend\n");
    expect(node.files.text(`/data/kubelet/pods/${uid}/resolv.conf`)).toBe(
      "search example.com\nnameserver 192.0.2.53\n",
    );
    node.resolvConf = "nameserver 192.0.2.54\n";
    const laterUid = await node.createPod("later", { containers: [web] });
    await node.until(() => node.isReady("later"), "a ready pod");
    expect(node.files.text(`/data/kubelet/pods/${laterUid}/resolv.conf`)).toBe("nameserver 192.0.2.54\n");
  });

  test("is not affected by a kubelet restart", async () => {
    await startNode();
    await node.createPod("web", { containers: [{ ...web, readinessProbe: { httpGet: { port: 80 } } }] });
    node.httpStatusByUrl.set("http://10.42.0.2:80/", 200);
    await node.until(() => node.isReady("web"), "a ready pod");
    const transition = node.pod("web")?.status.conditions?.find(({ type }) => type === "Ready")?.lastTransitionTime;
    await node.stop();
    await node.clock.advance(60_000);
    node.start();
    await node.clock.advance(60_000);
    // The format is "NAME/ATTEMPT STATE", where ATTEMPT counts the container's restarts.
    expect(node.containers()).toEqual(["web/0 running"]);
    const readyCondition = node.pod("web")?.status.conditions?.find(({ type }) => type === "Ready");
    expect(readyCondition).toMatchObject({ status: "True", lastTransitionTime: transition });
  });

  test("has its network attached before its containers restart, if the kubelet crashed during the network setup", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    const attached = [...node.network.addressByPodUid];
    expect(attached.length).toBe(1);
    // Simulate a kubelet that was killed after starting the sandbox and before attaching its network.
    await node.stop();
    node.network.addressByPodUid.clear();
    node.docker.kill(node.runningContainerId("web"));
    node.start();
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    expect([...node.network.addressByPodUid]).toEqual(attached);
  });

  test("keeps running and has its missing veth re-created after a kubelet restart", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    const attached = [...node.network.addressByPodUid];
    // Simulate a deleted bridge.
    await node.stop();
    node.network.addressByPodUid.clear();
    node.start();
    await node.until(() => node.network.addressByPodUid.size === 1, "the re-created veth");
    expect([...node.network.addressByPodUid]).toEqual(attached);
    expect(node.containers()).toEqual(["web/0 running"]);
  });

  test("restarts an exited container immediately, then with exponential back-off", async () => {
    await startNode();
    await node.createPod("crash", { containers: [scriptedContainer("sleep", "1000", "exit", "3")] });
    const starts: number[] = [];
    let attempt = -1;
    await node.until(
      () => {
        const count = node.pod("crash")?.status.containerStatuses?.[0]?.restartCount ?? -1;
        if (count > attempt) {
          attempt = count;
          starts.push(node.clock.monotonicMs());
        }
        return count === 4;
      },
      "four restarts",
      300_000,
    );
    const intervals = starts.slice(1).map((at, index) => Math.round((at - (starts[index] ?? 0)) / 1000));
    // Each run takes a second, and the back-off delays are 0, 10, 20 and 40 seconds.
    expect(intervals).toEqual([1, 11, 21, 41]);
    const [status] = node.pod("crash")?.status.containerStatuses ?? [];
    expect(status?.lastState?.terminated).toMatchObject({ exitCode: 3, reason: "Error" });
    await node.until(
      () => node.pod("crash")?.status.containerStatuses?.[0]?.state?.waiting?.reason === "CrashLoopBackOff",
      "a crash loop",
    );
    expect(node.pod("crash")?.status.containerStatuses?.[0]?.state?.waiting?.message).toMatch(
      /^back-off 1m20s restarting failed container=main pod=crash_default\(/,
    );
    expect(node.events("crash").join("\n")).toContain(
      "Warning BackOff: Back-off restarting failed container main in pod",
    );
    // Only the last two exited instances are retained.
    expect(node.containers()).toEqual(["main/3 exited", "main/4 exited"]);
  });

  test.each([
    ["image", () => node.setImage("crash", "nginx")],
    ["resources", () => node.resize("crash", { limits: { memory: "64Mi" } })],
  ])("ends a container's back-off if its %s changed", async (_, change) => {
    await startNode();
    await node.createPod("crash", { containers: [scriptedContainer("exit", "3")] });
    const status = () => node.pod("crash")?.status.containerStatuses?.[0];
    await node.until(() => status()?.state?.waiting?.message?.startsWith("back-off 20s") === true, "a crash loop");
    const restarts = status()?.restartCount ?? 0;
    await change();
    await node.until(() => (status()?.restartCount ?? 0) > restarts, "an immediate restart", 5000);
  });

  test("is not reported as ContainerCreating if the kubelet restarts during CrashLoopBackOff", async () => {
    await startNode();
    await node.createPod("crash", { containers: [scriptedContainer("sleep", "1000", "exit", "3")] });
    const state = () => node.pod("crash")?.status.containerStatuses?.[0]?.state;
    await node.until(() => state()?.waiting?.reason === "CrashLoopBackOff", "a crash loop");
    await node.stop();
    node.start();
    const reasons = new Set<string>();
    await node.until(() => {
      reasons.add(state()?.waiting?.reason ?? state()?.terminated?.reason ?? "Running");
      return state()?.running !== undefined;
    }, "the next restart");
    expect([...reasons]).not.toContain("ContainerCreating");
  });

  test("has PodReadyToStartContainers=False as soon as it reaches a terminal phase", async () => {
    await startNode();
    node.network.detach = () => new Promise((resolve) => node.clock.schedule(10_000, resolve));
    for (const [name, code, phase] of [
      ["once", "0", "Succeeded"],
      ["fails", "2", "Failed"],
    ] as const) {
      await node.createPod(name, { restartPolicy: "Never", containers: [scriptedContainer("exit", code)] });
      await node.until(() => node.pod(name)?.status.phase === phase, "the terminal phase");
      expect(node.pod(name)?.status.conditions).toContainEqual(
        expect.objectContaining({ type: "PodReadyToStartContainers", status: "False" }),
      );
    }
    await node.clock.advance(30_000);
  });

  test("runs once if its restart policy is Never, and releases its IP", async () => {
    await startNode();
    await node.createPod("once", {
      restartPolicy: "Never",
      containers: [scriptedContainer("print", "done", "exit", "0")],
    });
    await node.createPod("fails", { restartPolicy: "Never", containers: [scriptedContainer("exit", "2")] });
    await node.until(() => node.pod("once")?.status.phase === "Succeeded", "success");
    await node.until(() => node.pod("fails")?.status.phase === "Failed", "failure");
    await node.clock.advance(5000);
    expect(node.network.addressByPodUid.size).toBe(0);
    expect(node.pod("once")?.status.conditions?.find(({ type }) => type === "Ready")).toMatchObject({
      status: "False",
      reason: "PodCompleted",
    });
    expect(node.pod("once")?.status.containerStatuses?.[0]?.state?.terminated).toMatchObject({
      exitCode: 0,
      reason: "Completed",
    });
    expect(node.containers()).toEqual(["main/0 exited", "main/0 exited"]);
  });

  test("runs its init containers in order before the main containers", async () => {
    await startNode();
    await node.createPod("staged", {
      initContainers: [
        { name: "first", image: "busybox", command: ["sim", "sleep", "2000", "exit", "0"] },
        { name: "second", image: "busybox", command: ["sim", "exit", "0"] },
      ],
      containers: [web],
    });
    await node.until(() => node.containers().includes("first/0 running"), "the first init container");
    await node.clock.advance(100);
    expect(node.containers()).toEqual(["first/0 running"]);
    expect(node.pod("staged")?.status.phase).toBe("Pending");
    expect(node.pod("staged")?.status.containerStatuses?.[0]?.state?.waiting?.reason).toBe("PodInitializing");
    expect(node.podConditionStatus("staged", "Initialized")).toBe("False");
    await node.until(() => node.isReady("staged"), "a ready pod");
    expect(node.containers()).toEqual(["first/0 exited", "second/0 exited", "web/0 running"]);
    expect(node.podConditionStatus("staged", "Initialized")).toBe("True");
  });

  test("fails if an init container fails and the restart policy is Never", async () => {
    await startNode();
    await node.createPod("staged", {
      restartPolicy: "Never",
      initContainers: [{ name: "first", image: "busybox", command: ["sim", "exit", "1"] }],
      containers: [web],
    });
    await node.until(() => node.pod("staged")?.status.phase === "Failed", "failure");
    await node.clock.advance(60_000);
    expect(node.containers()).toEqual(["first/0 exited"]);
  });

  test("restarts a sidecar without affecting the main container", async () => {
    await startNode();
    await node.createPod("side", {
      initContainers: [{ name: "helper", image: "busybox", restartPolicy: "Always" }],
      containers: [web],
    });
    await node.until(() => node.isReady("side"), "a ready pod");
    node.docker.kill(node.runningContainerId("helper"), 1);
    await node.until(() => node.containers().includes("helper/1 running"), "the sidecar again");
    expect(node.containers()).toContain("web/0 running");
  });

  test("stops its sidecars last and in reverse order before it succeeds", async () => {
    await startNode();
    const sidecar = (name: string) => ({
      name,
      image: "busybox",
      command: ["sim", "ignore-sigterm"],
      restartPolicy: "Always",
    });
    await node.createPod("side", {
      restartPolicy: "Never",
      terminationGracePeriodSeconds: 4,
      initContainers: [sidecar("first"), sidecar("second")],
      containers: [web],
    });
    await node.until(() => node.isReady("side"), "a ready pod");
    node.docker.kill(node.runningContainerId("web"), 0);
    await node.until(() => node.containers().includes("web/0 exited"), "the main container's exit");
    await node.clock.advance(1000);
    expect(node.pod("side")?.status.phase).toBe("Running");
    await node.until(() => node.containers().includes("second/0 exited"), "the second sidecar's exit");
    expect(node.containers()).toContain("first/0 running");
    const before = node.clock.monotonicMs();
    await node.until(() => node.pod("side")?.status.phase === "Succeeded", "the phase Succeeded");
    // The second sidecar used up the pod's grace period, so the first one is killed soon afterwards.
    expect(node.clock.monotonicMs() - before).toBeLessThan(3000);
    expect(node.containers().filter((container) => container.endsWith("running"))).toEqual([]);
  });

  test("is resized in place, and reports infeasible or failed resizes", async () => {
    await startNode();
    const resourcesOf = (cpu: string, memory: string) => ({ requests: { cpu, memory }, limits: { memory } });
    await node.createPod("web", {
      containers: [{ name: "main", image: "busybox", resources: resourcesOf("100m", "64Mi") }],
    });
    await node.until(() => node.isReady("web"), "the pod to be ready");
    const dockerResources = () => [...node.docker.containers.values()].at(-1)?.resources;
    const reportedResources = () => node.pod("web")?.status.containerStatuses?.[0]?.resources;
    const condition = (type: string) => node.pod("web")?.status.conditions?.find((each) => each.type === type);
    expect(dockerResources()).toMatchObject({ cpuShares: 102, memoryLimitBytes: 64 * 2 ** 20 });

    await node.resize("web", resourcesOf("500m", "32Mi"));
    await node.until(() => reportedResources()?.requests?.cpu === "500m", "the resize to be reported");
    expect(dockerResources()).toMatchObject({ cpuShares: 512, memoryLimitBytes: 32 * 2 ** 20 });
    expect(node.containers()).toEqual(["main/0 running"]);

    await node.resize("web", resourcesOf("1k", "32Mi"));
    await node.until(() => condition("PodResizePending") !== undefined, "the pending resize");
    expect(condition("PodResizePending")).toMatchObject({ status: "True", reason: "Infeasible" });
    expect(condition("PodResizePending")?.message).toContain("cpu, requested: 1000000, capacity: ");
    // The allocated resources survive restarts of the kubelet and of the container.
    await node.stop();
    node.start();
    node.docker.kill(node.runningContainerId("main"));
    await node.until(() => node.containers().includes("main/1 running") && node.isReady("web"), "the next instance");
    expect(dockerResources()).toMatchObject({ cpuShares: 512 });
    expect(reportedResources()).toEqual(resourcesOf("500m", "32Mi"));

    await node.resize("web", resourcesOf("500m", "1"));
    await node.until(() => condition("PodResizeInProgress")?.reason === "Error", "Docker's error");
    expect(condition("PodResizeInProgress")?.message).toContain("it uses more memory than that");
    expect(condition("PodResizePending")).toBeUndefined();
    await node.resize("web", resourcesOf("500m", "64Mi"));
    await node.until(() => condition("PodResizeInProgress") === undefined, "the completed resize");
    expect(dockerResources()).toMatchObject({ memoryLimitBytes: 64 * 2 ** 20 });
  });

  test("defers a resize until other pods release resources", async () => {
    await startNode();
    const { cpus } = simHostInfo;
    const cpuRequest = (cpu: number) => ({ requests: { cpu: String(cpu) } });
    const create = (name: string, cpu: number, priority = 0) =>
      node.createPod(name, { containers: [{ name, image: "busybox", resources: cpuRequest(cpu) }], priority });
    await create("big", cpus - 2);
    await create("a", 1);
    await create("b", 1, 1000);
    await node.until(() => ["big", "a", "b"].every((name) => node.isReady(name)), "three pods");
    const pendingCondition = (name: string) =>
      node.pod(name)?.status.conditions?.find(({ type }) => type === "PodResizePending");
    const reportedCpu = (name: string) => node.pod(name)?.status.containerStatuses?.[0]?.resources?.requests?.cpu;
    await node.resize("a", cpuRequest(2));
    await node.resize("b", cpuRequest(2));
    await node.until(() => pendingCondition("a") !== undefined && pendingCondition("b") !== undefined, "both to wait");
    const amounts = `cpu, requested: 2000, used: ${(cpus - 1) * 1000}, capacity: ${cpus * 1000}`;
    expect(pendingCondition("a")).toMatchObject({
      reason: "Deferred",
      message: `Node didn't have enough resource: ${amounts}`,
    });
    // A restarted kubelet also defers both resizes.
    await node.stop();
    node.start();
    await node.clock.advance(5000);
    expect([reportedCpu("a"), reportedCpu("b"), pendingCondition("a")?.reason]).toEqual(["1", "1", "Deferred"]);

    await node.resize("big", cpuRequest(cpus - 3));
    await node.until(
      () => reportedCpu("b") === "2" && pendingCondition("b") === undefined,
      "the resize of the higher-priority pod",
    );
    expect(pendingCondition("a")?.reason).toBe("Deferred");
    await node.clock.complete(node.client.delete(podKind, { namespace: "default", name: "big" }), 1000);
    await node.until(() => reportedCpu("a") === "2" && pendingCondition("a") === undefined, "the other pod's resize");
    expect(node.containers()).toContain("a/0 running");
  });

  test("grants a Guaranteed pod's deferred resize first, and then the one that has waited longest", async () => {
    await startNode();
    const resourcesOf = (name: string, cpu: number) => {
      const requests = { cpu: String(cpu), memory: "64Mi" };
      return name === "guaranteed" ? { requests, limits: requests } : { requests };
    };
    const large = simHostInfo.cpus - 1;
    const waiters = ["early", "guaranteed", "late"];
    for (const name of ["big", ...waiters.toReversed()]) {
      const container = { name, image: "busybox", resources: resourcesOf(name, name === "big" ? large : 0.25) };
      await node.createPod(name, { containers: [container] }, name === "guaranteed" ? "Guaranteed" : "Burstable");
      await node.until(() => node.isReady(name), "a ready pod");
    }
    const isDeferred = (name: string) => node.pod(name)?.status.conditions?.some(({ reason }) => reason === "Deferred");
    for (const name of waiters) {
      await node.resize(name, resourcesOf(name, large));
      await node.until(() => isDeferred(name) === true, "a deferred resize");
    }
    await node.deletePod("big");
    await node.clock.advance(5000);
    expect(waiters.filter(isDeferred)).toEqual(["early", "late"]);
    await node.deletePod("guaranteed");
    await node.clock.advance(5000);
    expect(waiters.filter(isDeferred)).toEqual(["late"]);
  });

  test("restarts a container for a resize, even if the container exits with 0 and the restart policy is OnFailure", async () => {
    await startNode();
    const resourcesOf = (memory: string) => ({ requests: { memory } });
    const resizePolicy = [{ resourceName: "memory", restartPolicy: "RestartContainer" }];
    const main = { ...scriptedContainer("exit-on-sigterm"), resources: resourcesOf("64Mi"), resizePolicy };
    await node.createPod("web", { restartPolicy: "OnFailure", containers: [main] });
    await node.until(() => node.isReady("web"), "the pod to be ready");
    await node.resize("web", resourcesOf("32Mi"));
    await node.until(() => node.containers().includes("main/1 running") && node.isReady("web"), "the next instance");
    expect(node.containers()).toContain("main/0 exited");

    // If the kubelet restarts after reporting the container's exit, it still starts the container's next instance.
    await node.resize("web", resourcesOf("48Mi"));
    const isWaiting = () => node.pod("web")?.status.containerStatuses?.[0]?.state?.waiting !== undefined;
    await node.until(() => node.containers().includes("main/1 exited") && isWaiting(), "the exit to be reported");
    await node.stop();
    expect(node.containers()).not.toContain("main/2 running");
    node.start();
    await node.until(() => node.containers().includes("main/2 running") && node.isReady("web"), "the next instance");
  });

  test("is only ready while its readiness probe passes", async () => {
    await startNode();
    const probe = { httpGet: { path: "/ready", port: 80 }, periodSeconds: 1, failureThreshold: 2 };
    await node.createPod("web", { containers: [{ ...web, readinessProbe: probe }] });
    await node.until(() => node.pod("web")?.status.phase === "Running", "a running pod");
    await node.clock.advance(3000);
    expect(node.isReady("web")).toBe(false);
    expect(node.events("web").join("\n")).toContain(
      'Warning Unhealthy: Readiness probe failed: Get "http://10.42.0.2:80/ready": dial tcp 10.42.0.2:80: connect: connection refused',
    );
    node.httpStatusByUrl.set("http://10.42.0.2:80/ready", 204);
    await node.until(() => node.isReady("web"), "a ready pod");
    node.httpStatusByUrl.set("http://10.42.0.2:80/ready", 500);
    await node.until(() => !node.isReady("web"), "an unready pod");
    expect(node.containers()).toEqual(["web/0 running"]);
    expect(node.events("web").join("\n")).toContain("HTTP probe failed with statuscode: 500");
  });

  test("is still probed for readiness while it terminates", async () => {
    await startNode();
    const readinessProbe = { httpGet: { path: "/", port: 80 }, periodSeconds: 1, failureThreshold: 1 };
    node.httpStatusByUrl.set("http://10.42.0.2:80/", 200);
    await node.createPod("web", { containers: [{ ...scriptedContainer("ignore-sigterm"), readinessProbe }] });
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.clock.complete(node.client.delete(podKind, { namespace: "default", name: "web" }), 1000);
    node.httpStatusByUrl.set("http://10.42.0.2:80/", 500);
    await node.until(() => node.pod("web") !== undefined && !node.isReady("web"), "an unready pod", 5000);
    expect(node.containers()).toEqual(["main/0 running"]);
  });

  test("is ready only if its gRPC health check responds with SERVING", async () => {
    await startNode();
    const probe = { grpc: { port: 5000, service: "db" }, periodSeconds: 1, failureThreshold: 1 };
    await node.createPod("web", { containers: [{ ...web, readinessProbe: probe }] });
    const eventText = () => node.events("web").join("\n");
    await node.until(
      () => eventText().includes('failed to connect service at "10.42.0.2:5000"'),
      "the connection error",
    );
    const respond = (code: number, ...body: number[]) =>
      node.dialer.grpcResponses.set("10.42.0.2:5000/grpc.health.v1.Health/Check", {
        code,
        message: "unknown service",
        body: new Uint8Array(body),
      });
    // gRPC status 12 is UNIMPLEMENTED.
    respond(12);
    await node.until(() => eventText().includes("does not implement the grpc health protocol"), "the missing method");
    // gRPC status 0 is OK. The protobuf body [8, 2] means NOT_SERVING, and [8, 1] means SERVING.
    respond(0, 8, 2);
    await node.until(
      () => eventText().includes('service unhealthy (responded with "NOT_SERVING")'),
      "the NOT_SERVING response",
    );
    expect(node.isReady("web")).toBe(false);
    respond(0, 8, 1);
    await node.until(() => node.isReady("web"), "a ready pod");
  });

  test("restarts a container whose liveness probe fails", async () => {
    await startNode();
    node.dialer.openEndpoints.add("10.42.0.2:80");
    const probe = { tcpSocket: { port: 80 }, periodSeconds: 2, failureThreshold: 3 };
    await node.createPod("web", { containers: [{ ...web, livenessProbe: probe }] });
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.clock.advance(20_000);
    expect(node.containers()).toEqual(["web/0 running"]);
    node.dialer.openEndpoints.clear();
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    expect(node.events("web").join("\n")).toContain(
      "Normal Killing: Container web failed liveness probe, will be restarted",
    );
  });

  test("waits while its image cannot be pulled, and starts once the image is available", async () => {
    await startNode();
    await node.createPod("far", { containers: [{ name: "main", image: "registry.invalid/far:1" }] });
    const waitingState = () => node.pod("far")?.status.containerStatuses?.[0]?.state?.waiting;
    await node.until(() => waitingState()?.reason === "ErrImagePull", "an error");
    await node.until(() => waitingState()?.reason === "ImagePullBackOff", "a back-off");
    expect(waitingState()?.message).toStartWith('Back-off pulling image "registry.invalid/far:1"');
    expect(node.pod("far")?.status.phase).toBe("Pending");
    const pod = { namespace: "default", name: "far", uid: node.pod("far")?.metadata.uid ?? "" };
    const request = { pod, container: "main", follow: false, previous: false, timestamps: false };
    await expect(node.kubelet?.requestHandler.logs(request, new AbortController().signal)).rejects.toThrow(
      'container "main" in pod "far" is waiting to start: trying and failing to pull image',
    );
    // The back-off has grown to minutes by now.
    await node.clock.advance(400_000);
    node.docker.addImage("registry.invalid/far:1");
    await node.clock.advance(20_000);
    expect(node.isReady("far")).toBe(true);
  });

  test("reports InvalidImageName for an invalid image reference", async () => {
    await startNode();
    await node.createPod("odd", { containers: [{ name: "main", image: "Not An Image" }] });
    await node.until(
      () => node.pod("odd")?.status.containerStatuses?.[0]?.state?.waiting?.reason === "InvalidImageName",
      "the reason",
    );
  });

  test("is not started while a ConfigMap that it needs is missing", async () => {
    await startNode();
    await node.createPod("needs", { containers: [{ ...web, envFrom: [{ configMapRef: { name: "settings" } }] }] });
    const waitingState = () => node.pod("needs")?.status.containerStatuses?.[0]?.state?.waiting;
    await node.until(() => waitingState()?.reason === "CreateContainerConfigError", "the reason");
    expect(waitingState()?.message).toBe('configmap "settings" not found');
    const settings = { metadata: { name: "settings", namespace: "default" }, data: { COLOUR: "blue" } };
    await node.clock.complete(node.client.create(configMapKind, settings), 1000);
    await node.until(() => node.isReady("needs"), "a ready pod");
    const [container] = node.docker.containers.values();
    expect(container?.config.env).toContainEqual({ name: "COLOUR", value: "blue" });
  });

  test("still gets ConfigMap updates if its volume is at the path that an earlier Wherry version used", async () => {
    await startNode();
    const settings = { namespace: "default", name: "settings" };
    await node.clock.complete(node.client.create(configMapKind, { metadata: settings, data: { a: "old" } }), 1000);
    const uid = await node.createPod("web", {
      containers: [{ ...web, volumeMounts: [{ name: "v", mountPath: "/v" }] }],
      volumes: [{ name: "v", configMap: { name: "settings" } }],
    });
    await node.until(() => node.isReady("web"), "a ready pod");
    const legacyPath = `/data/kubelet/pods/${uid}/volumes/kubernetes.io~projected/v`;
    await node.files.writeFile(`${legacyPath}/a`, new TextEncoder().encode("old"), 0o644);
    const merge = "application/merge-patch+json";
    await node.clock.complete(node.client.patch(configMapKind, settings, merge, { data: { a: "new" } }), 1000);
    await node.until(() => node.files.text(`${legacyPath}/a`) === "new", "the new text", 70_000);
  });

  test("sees label changes in its volumes immediately, and ConfigMap and Secret changes within a minute", async () => {
    await startNode();
    const settings = { namespace: "default", name: "settings" };
    await node.clock.complete(
      node.client.create(configMapKind, { metadata: settings, data: { colour: "blue" } }),
      1000,
    );
    const labels = { path: "labels", fieldRef: { fieldPath: "metadata.labels" } };
    const volumeMounts = ["needed", "later", "about"].map((name) => ({ name, mountPath: `/${name}` }));
    const uid = await node.createPod("web", {
      containers: [{ ...web, volumeMounts }],
      volumes: [
        { name: "needed", configMap: { name: "settings" } },
        { name: "later", projected: { sources: [{ secret: { name: "later", optional: true } }] } },
        { name: "about", downwardAPI: { items: [labels] } },
      ],
    });
    await node.until(() => node.isReady("web"), "a ready pod");
    const file = (path: string) => node.files.text(`/data/kubelet/memory/${uid}/${path}`);
    expect([file("needed/colour"), file("later/key"), file("about/labels")]).toEqual(["blue", undefined, ""]);

    const completeRequest = async <T>(request: Promise<T>) => node.clock.complete(request, 1000);
    await completeRequest(
      node.client.patch(podKind, { namespace: "default", name: "web" }, "application/merge-patch+json", {
        metadata: { labels: { a: "b" } },
      }),
    );
    await node.until(() => file("about/labels") === 'a="b"', "the label", 1000);
    await completeRequest(
      node.client.patch(configMapKind, settings, "application/merge-patch+json", {
        data: { colour: null, shape: "round" },
      }),
    );
    const secret = { metadata: { namespace: "default", name: "later" }, data: { key: "dmFsdWU=" } };
    await completeRequest(node.client.create(secretKind, secret));
    await node.until(() => file("needed/shape") === "round", "the updated ConfigMap file", 61_000);
    expect([file("needed/colour"), file("later/key")]).toEqual([undefined, "value"]);

    // If the source is deleted, a required volume keeps its files and an optional volume is emptied.
    await completeRequest(node.client.delete(configMapKind, settings));
    await completeRequest(node.client.delete(secretKind, { namespace: "default", name: "later" }));
    await node.until(() => file("later/key") === undefined, "the removal of the Secret's file", 61_000);
    expect(file("needed/shape")).toBe("round");
    expect(node.events("web").at(-1)).toContain('MountVolume.SetUp failed for volume "needed"');
  });
});
