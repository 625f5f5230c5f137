import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const pod = (name: string, namespace: string, ...containers: readonly (readonly [string, string, string])[]) => ({
  metadata: { name, namespace },
  containers: containers.map(([container, cpu, memory]) => ({ name: container, usage: { cpu, memory } })),
});
const pods = [
  pod("web", "default", ["nginx", "1234567n", "12345Ki"], ["log", "2", "2Ki"]),
  pod("db", "default", ["db", "5m", "1Gi"]),
];
const respond: Responder = ({ path }) => {
  if (path === "/apis/metrics.k8s.io/v1beta1") return { kind: "APIResourceList" };
  if (path.endsWith("/namespaces/default/pods")) return { items: pods };
  if (path.endsWith("v1beta1/pods")) return { items: [pod("dns", "kube-system", ["a", "1m", "1Mi"]), ...pods] };
  if (path.endsWith("v1beta1/nodes"))
    return { items: [{ metadata: { name: "boat" }, usage: { cpu: "250m", memory: "512Mi" } }] };
  if (path.startsWith("/api/v1/nodes"))
    return {
      items: [
        { metadata: { name: "boat" }, status: { allocatable: { cpu: "1", memory: "1Gi" }, capacity: { cpu: "2" } } },
      ],
    };
  return undefined;
};
/** Runs `wherry top` and returns its lines without trailing spaces. */
const top = async (...args: string[]) =>
  (await wherry(["top", ...args], { respond })).out.split("\n").map((line) => line.trimEnd());

describe("top", () => {
  test("sums the containers of each pod, and sorts by name or by --sort-by", async () => {
    const header = "NAME   CPU(cores)   MEMORY(bytes)";
    const db = "db     5m           1024Mi";
    const web = "web    2002m        12Mi";
    expect(await top("pods")).toEqual([header, db, web, ""]);
    expect(await top("pod", "--sort-by=cpu")).toEqual([header, web, db, ""]);
  });

  test("supports --containers, -A and --sum", async () => {
    expect(await top("pods", "--containers", "-A", "--sum")).toEqual([
      "NAMESPACE     POD   NAME    CPU(cores)   MEMORY(bytes)",
      "default       db    db      5m           1024Mi",
      "default       web   log     2000m        0Mi",
      "default       web   nginx   2m           12Mi",
      "kube-system   dns   a       1m           1Mi",
      "                            ________     ________",
      "                            2008m        1037Mi",
      "",
    ]);
  });

  test("shows node usage as a percentage of allocatable resources, or of capacity", async () => {
    expect((await top("nodes"))[1]).toBe("boat   250m         25%      512Mi           50%");
    expect((await top("node", "--show-capacity"))[1]).toBe("boat   250m         12%      512Mi           <unknown>");
  });

  test("--since shows averages and peaks from each node's usage history", async () => {
    const usage = (cpu: number, memory: number, minutes: number) => ({
      minutes,
      cpuMillis: { average: cpu, highest: 2 * cpu },
      memoryBytes: { average: memory * 2 ** 20, highest: memory * 2 ** 21 },
    });
    const web = { namespace: "default", name: "web", ...usage(10.4, 64, 90), containers: [] };
    const dns = { namespace: "kube-system", name: "dns", ...usage(20, 32, 45), containers: [] };
    const respondWithHistory: Responder = (request) =>
      request.path === "/api/v1/nodes/boat/proxy/wherry/v1/usage-history?minutes=120"
        ? { node: usage(500, 1024, 120), pods: [dns, web] }
        : respond(request);
    const result = await wherry(["top", "--since", "2h"], { respond: respondWithHistory });
    expect(result.out.split("\n").map((line) => line.trimEnd())).toEqual([
      "NAME   CPU(average)   CPU(highest)   MEMORY(average)   MEMORY(highest)   SEEN",
      "boat   500m           1000m          1024Mi            2048Mi            2h",
      "",
      "NAMESPACE     NAME   CPU(average)   CPU(highest)   MEMORY(average)   MEMORY(highest)   SEEN",
      "default       web    10m            21m            64Mi              128Mi             1h30m",
      "kube-system   dns    20m            40m            32Mi              64Mi              45m",
      "",
    ]);
    expect(await wherry(["top", "pods", "--since", "2d"])).toMatchObject({ code: 2 });
    expect((await wherry(["top", "pods", "--since", "25h"])).err).toContain("between 1m and 24h");
  });

  test.each([
    ["pod", "--sum"],
    ["node", "--show-capacity"],
  ])("top %s warns that %s has no effect with --since", async (type, flag) => {
    const { code, err } = await wherry(["top", type, "--since", "1h", flag], { respond });
    expect([code, err]).toEqual([0, expect.stringContaining(`${flag} has no effect with --since`)]);
  });

  test("fails if the Metrics API is not available", async () => {
    expect(await wherry(["top", "pods"])).toMatchObject({ code: 1, err: "error: Metrics API not available\n" });
  });
});
