import { expect, test } from "bun:test";
import { allocatableOf } from "../../node/status/node_status.ts";
import { simHostInfo } from "../../sim/devices/host.ts";
import { checkReserved, podsCgroupLimitsOf } from "./capacity_flags.ts";
import { readConfig } from "./read_config.ts";

const sources = { environment: {}, readYaml: () => undefined, hostName: () => "host", hostAddress: () => "192.0.2.7" };
const readNodeSettings = (line: string) => readConfig({ ...sources, argv: line.split(" ") }).node;
const mebibyte = 2 ** 20;
const host = { ...simHostInfo, cpus: 2, memoryBytes: 1024 * mebibyte };

test("system and kube reservations reduce the allocatable resources and the pods' cgroup limits", () => {
  const settings = readNodeSettings(
    "--system-reserved cpu=100m,memory=100Mi --kube-reserved cpu=0.4,memory=300Mi --max-pods 40",
  );
  expect(allocatableOf(host, settings)).toMatchObject({ pods: 40, cpuMillis: 1500, memoryBytes: 524 * mebibyte });
  expect(podsCgroupLimitsOf(settings, host)).toEqual({ memoryBytes: 624 * mebibyte, cpuShares: 1536 });
  expect(podsCgroupLimitsOf(readNodeSettings("--max-pods 253"), host)).toBeUndefined();
});

test("a reservation that leaves nothing for pods is rejected", () => {
  expect(() => checkReserved(readNodeSettings("--kube-reserved memory=950Mi"), host)).toThrow(
    "leave no memory for pods",
  );
  expect(() => podsCgroupLimitsOf(readNodeSettings("--kube-reserved cpu=2"), host)).toThrow(
    "2000m of this host's 2000m",
  );
});

test("labels and taints can be repeated", () => {
  const { labels, taints } = readNodeSettings(
    "--node-label a=1,b= --node-label c=3 --node-taint d:NoExecute --node-taint e=f:NoSchedule",
  );
  expect(labels).toEqual({ a: "1", b: "", c: "3" });
  expect(taints).toEqual([
    { key: "d", effect: "NoExecute" },
    { key: "e", value: "f", effect: "NoSchedule" },
  ]);
});

test.each([
  ["--max-pods 254", "pod CIDR is a /24"],
  ["--max-pods 0", "from 1 to 253"],
  ["--system-reserved pid=100", "must be cpu=AMOUNT"],
  ["--kube-reserved memory=lots", "must be a quantity"],
  ["--kube-reserved memory=-1Mi", "not negative"],
  ["--kube-reserved cpu=1,cpu=2", "given twice"],
  ["--node-label disk", "must be KEY=VALUE"],
  ["--node-label a=b/c", 'node-label "a=b/c"'],
  ["--node-label kubernetes.io/hostname=x", "sets this label itself"],
  ["--agent --node-label node-role.kubernetes.io/control-plane=", "an agent cannot set this label"],
  ["--node-taint a=b", "KEY=VALUE:EFFECT"],
  ["--node-taint a=b:NoSchedule,a=c:NoSchedule", "twice"],
  ["--node-taint node.kubernetes.io/not-ready:NoSchedule", "controllers manage"],
])("%s is rejected", (line, message) => {
  expect(() => readNodeSettings(line)).toThrow(message);
});
