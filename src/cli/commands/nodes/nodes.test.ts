import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const node = (spec: object = {}) => ({ apiVersion: "v1", kind: "Node", metadata: { name: "boat", uid: "n" }, spec });

describe("cordon and uncordon", () => {
  test("patch a node only if its state changes", async () => {
    const schedulable = await wherry(["cordon", "boat"], { respond: () => node() });
    expect(schedulable.out).toBe("node/boat cordoned\n");
    expect(schedulable.requests[1]?.body).toEqual({ spec: { unschedulable: true } });
    const cordoned = { respond: () => node({ unschedulable: true }) };
    expect(await wherry(["cordon", "node/boat"], cordoned)).toMatchObject({ out: "node/boat already cordoned\n" });
    const uncordoned = await wherry(["uncordon", "boat"], cordoned);
    expect(uncordoned.out).toBe("node/boat uncordoned\n");
    expect(uncordoned.requests[1]?.body).toEqual({ spec: { unschedulable: null } });
  });

  test("require a node as the argument", async () => {
    expect(await wherry(["cordon"])).toMatchObject({ code: 2, requests: [] });
    expect((await wherry(["cordon", "pod/web"], { respond: () => ({ metadata: { name: "web" } }) })).code).toBe(2);
  });
});

describe("taint", () => {
  const taints = [{ key: "disk", value: "slow", effect: "NoSchedule" }];
  const respond: Responder = () => node({ taints });
  const taint = async (...args: string[]) => {
    const { out, err, requests } = await wherry(["taint", "node", "boat", ...args], { respond });
    return { output: out + err, body: requests[1]?.body };
  };

  test("adds, replaces and removes taints, with kubectl's output", async () => {
    expect(await taint("gpu:NoExecute")).toEqual({
      output: "node/boat tainted\n",
      body: { spec: { taints: [{ key: "gpu", effect: "NoExecute" }, ...taints] } },
    });
    expect(await taint("disk=fast:NoSchedule", "--overwrite")).toEqual({
      output: "node/boat modified\n",
      body: { spec: { taints: [{ key: "disk", value: "fast", effect: "NoSchedule" }] } },
    });
    const expectedRemoval = { output: "node/boat untainted\n", body: { spec: { taints: [] } } };
    expect(await taint("disk-")).toEqual(expectedRemoval);
    expect(await taint("disk:NoSchedule-")).toEqual(expectedRemoval);
  });

  test("rejects invalid taint changes", async () => {
    expect((await taint("disk=fast:NoSchedule")).output).toBe(
      "error: node boat already has disk taint(s) with same effect(s) and --overwrite is false\n",
    );
    expect((await taint("disk:NoExecute-")).output).toBe('error: taint "disk:NoExecute" not found\n');
    expect((await taint("disk=fast")).output).toContain("invalid taint spec: disk=fast");
    expect((await taint("disk:Never")).output).toContain("invalid taint effect: Never");
    expect((await taint("a:NoSchedule", "a-")).output).toContain("can not both modify and remove");
  });
});

describe("drain", () => {
  const owner = (kind: string) => ({ ownerReferences: [{ kind, name: "o", uid: "o", controller: true }] });
  const pod = (name: string, metadata: object = {}, spec: object = {}) => ({
    metadata: { name, namespace: "default", uid: name, ...metadata },
    spec: { containers: [], ...spec },
    status: { phase: "Running" },
  });
  const emptyDirSpec = { volumes: [{ name: "v", emptyDir: {} }] };
  const pods = [
    pod("web", owner("ReplicaSet")),
    pod("agent", owner("DaemonSet")),
    pod("cache", owner("ReplicaSet"), emptyDirSpec),
    pod("alone"),
    pod("static", { annotations: { "kubernetes.io/config.mirror": "x" } }),
  ];
  /** A fake cluster that rejects the first `rejections` evictions with 429. Evicted pods disappear immediately. */
  const cluster = (rejections = 0): Responder => {
    let remaining = rejections;
    return ({ method, path }) => {
      if (path.includes("/nodes/")) return node({ unschedulable: true });
      if (path.includes("/pods?")) return { items: pods };
      if (method !== "POST") return undefined;
      if (remaining-- <= 0) return { kind: "Status", status: "Success" };
      const status = { kind: "Status", status: "Failure", reason: "TooManyRequests", code: 429, message: "not now" };
      return Response.json(status, { status: 429 });
    };
  };

  test("evicts nothing if a pod blocks the drain", async () => {
    const { code, err, requests } = await wherry(["drain", "boat"], { respond: cluster() });
    expect(code).toBe(1);
    expect(err).toBe(
      'error: unable to drain node "boat" due to error: [cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore): default/agent, ' +
        "cannot delete Pods that declare no controller (use --force to override): default/alone, " +
        "cannot delete Pods with local storage (use --delete-emptydir-data to override): default/cache], continuing command...\n" +
        "There are pending nodes to be drained:\n boat\n" +
        "cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore): default/agent\n" +
        "cannot delete Pods that declare no controller (use --force to override): default/alone\n" +
        "cannot delete Pods with local storage (use --delete-emptydir-data to override): default/cache\n",
    );
    expect(requests.some(({ method }) => method === "POST")).toBe(false);
  });

  const drainAllArguments = ["drain", "boat", "--force", "--ignore-daemonsets", "--delete-emptydir-data"];

  test("evicts each pod by its uid and waits until it is gone", async () => {
    const { code, out, requests } = await wherry([...drainAllArguments, "--grace-period=3"], { respond: cluster() });
    expect(code).toBe(0);
    expect(out.split("\n").sort()).toEqual(
      [
        "",
        "node/boat already cordoned",
        ...["web", "cache", "alone"].flatMap((name) => [`evicting pod default/${name}`, `pod/${name} evicted`]),
        "node/boat drained",
      ].sort(),
    );
    expect(requests.find(({ path }) => path.endsWith("/web/eviction"))?.body).toEqual({
      apiVersion: "policy/v1",
      kind: "Eviction",
      metadata: { name: "web", namespace: "default" },
      deleteOptions: { gracePeriodSeconds: 3, preconditions: { uid: "web" } },
    });
  });

  test("retries an eviction that a PodDisruptionBudget blocks", async () => {
    const { code, err } = await wherry(drainAllArguments, { respond: cluster(2) });
    expect(code).toBe(0);
    expect(err.match(/will retry after 5s\): not now/g)).toHaveLength(2);
  });

  test("fails after --timeout, and lists the remaining pods", async () => {
    const { code, err } = await wherry([...drainAllArguments, "--timeout=1s"], {
      respond: cluster(Number.POSITIVE_INFINITY),
    });
    expect(code).toBe(1);
    const message = 'error when evicting pods/"web" -n "default": global timeout reached: 1s';
    expect(err).toContain('There are pending pods in node "boat" when an error occurred: [');
    expect(err).toContain("\npod/web\n");
    expect(err.split(message).length - 1).toBe(3);
  });

  test("--dry-run prints the evictions without sending them", async () => {
    const { out, requests } = await wherry([...drainAllArguments, "--dry-run=client"], { respond: cluster() });
    expect(out).toContain("evicting pod default/web (dry run)\n");
    expect(out).toEndWith("node/boat drained (dry run)\n");
    expect(requests.some(({ method }) => method === "POST")).toBe(false);
  });
});
