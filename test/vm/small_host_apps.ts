/** The part "apps" of small_host.ts: swap, limits, the memory ceiling and a reboot. */
import { deepEqual, equal, match, notEqual, ok } from "node:assert/strict";
import { apply, pod, untilOutputMatches } from "./checks/check.ts";
import { checkSwap } from "./checks/swap_checks.ts";
import { installNode, report, until, untilReady } from "./node_on_vm.ts";
import type { VirtualMachine } from "./virtual_machine.ts";

// tail buffers a line until its newline, and /dev/zero has none.
const leak = "tail /dev/zero";
const busybox = (script: string, more = {}) => ({
  ...{ image: "busybox:1.36", command: ["sh", "-c", script], restart: "always", stop_grace_period: "1s" },
  ...more,
});
const apps = {
  shop: { web: { image: "nginx:1.27", ports: ["8080:80"], restart: "always" } },
  hungry: {
    leaky: busybox(`until [ -e /leak ]; do sleep 5; done; exec ${leak}`),
    limited: busybox("exec sleep 86400"),
    fixed: busybox("exec sleep 86400", { mem_limit: "32m" }),
  },
};
const limitBytes = 64 * 2 ** 20;
const requestShop = "curl -s --max-time 120 -o /dev/null -w '%{http_code}\\n' http://10.0.2.15:8080/";

async function deploy(vm: VirtualMachine, app: keyof typeof apps, flags = ""): Promise<void> {
  await vm.run(`mkdir -p ${app} && cat >${app}/compose.yaml`, JSON.stringify({ services: apps[app] }));
  await vm.run(`wherry deploy ${app} --timeout 14m ${flags}`);
}

/** Waits for the running container of that name, and returns its ID. */
const containerOf = (vm: VirtualMachine, name: string) =>
  until(`the container ${name}`, async () => {
    const id = await vm.run(`docker ps -q --no-trunc --filter label=io.kubernetes.container.name=${name}`);
    return id.trim() || undefined;
  });

const cgroupOf = (id: string) => `$(find /sys/fs/cgroup -name docker-${id}.scope)`;

async function limitsOf(vm: VirtualMachine, name: string): Promise<string> {
  const values = await vm.run(`cd ${cgroupOf(await containerOf(vm, name))} && cat memory.max memory.swap.max cpu.max`);
  return values.trim().replaceAll("\n", ", ");
}

async function checkLimits(vm: VirtualMachine): Promise<void> {
  const totalBytes = 1024 * Number(await vm.run("awk '/^MemTotal/ { print $2 }' /proc/meminfo"));
  const ceiling = `max, ${totalBytes}, max 100000`;
  for (const name of ["web", "leaky"])
    await until(`the ceiling of ${name}`, async () => (await limitsOf(vm, name)) === ceiling);
  equal(await limitsOf(vm, "limited"), `${limitBytes}, ${limitBytes}, 50000 100000`);
  equal(await limitsOf(vm, "fixed"), `${32 * 2 ** 20}, 0, max 100000`);
  equal(await limitsOf(vm, "plain"), "max, max, max 100000");
}

/** Wherry is stopped meanwhile, because it would set a lost ceiling again. */
async function checkCeilingLasts(vm: VirtualMachine): Promise<void> {
  const [id, before] = [await containerOf(vm, "leaky"), await limitsOf(vm, "leaky")];
  await vm.run(`systemctl stop wherry && docker update --cpu-shares 4 ${id} && systemctl daemon-reload`);
  equal(await limitsOf(vm, "leaky"), before);
  // This is what a crash leaves while Wherry ends a leak.
  await vm.run(`cd ${cgroupOf(id)} && echo 0 >memory.swap.max && echo 200M >memory.max`);
  await vm.run("systemctl start wherry");
  await untilReady(vm);
  await until("the limits to be restored", async () => (await limitsOf(vm, "leaky")) === before);
  equal(await containerOf(vm, "leaky"), id);
}

const killedProcesses = async (vm: VirtualMachine) =>
  (await vm.run("dmesg | sed -n 's/.*Killed process [0-9]* (\\([^)]*\\)).*/\\1/p'")).trim().split("\n");

async function leakInLimit(vm: VirtualMachine): Promise<void> {
  const id = await containerOf(vm, "limited");
  equal((await vm.attempt(`docker exec ${id} ${leak}`)).code, 137);
  equal(await containerOf(vm, "limited"), id);
  await untilOutputMatches(vm, "wherry why hungry || true", /a process of limited.*64Mi.*lack\s+of\s+memory/s);
}

async function leakToCeiling(vm: VirtualMachine): Promise<void> {
  const daemons = () => vm.run("systemctl show -p MainPID wherry docker containerd");
  const [id, web, before] = [await containerOf(vm, "leaky"), await containerOf(vm, "web"), await daemons()];
  const cgroup = (await vm.run(`echo ${cgroupOf(id)}`)).trim();
  const visit = `echo $(${requestShop.replace("\\n", " %{time_total}")}) $(cat ${cgroup}/memory.swap.current)`;
  const output = await vm.run(`docker exec ${id} touch /leak; while [ -d ${cgroup} ]; do ${visit}; sleep 1; done`);
  const visits = output
    .trim()
    .split("\n")
    .map((line) => line.split(" ").map(Number));
  const largest = (column: number) => Math.max(...visits.map((values) => values[column] ?? 0));
  deepEqual([...new Set(visits.map(([status]) => status))], [200]);
  deepEqual(await killedProcesses(vm), ["tail", "tail"]);
  ok(!(await vm.run("dmesg")).includes("global_oom"), "the host's OOM killer ran");
  deepEqual([await containerOf(vm, "web"), await daemons()], [web, before]);
  notEqual(await containerOf(vm, "leaky"), id);
  await untilOutputMatches(vm, "wherry why hungry || true", /leaky was killed.*ceiling.*--memory/s);
  const swap = `${Math.round(largest(2) / 1e6)} MB of swap`;
  await report(vm, `the leak ended with ${swap}; ${visits.length} visits succeeded, the slowest in ${largest(1)} s`);
}

/** Two services together exceed the memory, while each stays below the ceiling. */
async function makeMemoryShort(vm: VirtualMachine): Promise<void> {
  const hold = "(dd if=/dev/zero bs=1M count=550; sleep 86400) | tail";
  for (const name of ["leaky", "plain"]) await vm.run(`docker exec -d ${await containerOf(vm, name)} sh -c '${hold}'`);
  await until("memory to be short", () => vm.run("ls /var/lib/wherry/memory-short"));
}

export async function checkApps(vm: VirtualMachine): Promise<void> {
  await installNode(vm, {}, { appliesFixes: true, addsSwap: true });
  await report(vm, "the node is ready");
  await apply(vm, pod("plain", {}, { name: "plain" }));
  await deploy(vm, "shop");
  await deploy(vm, "hungry", "--memory limited=64m --cpus limited=0.5");
  await checkSwap(vm);
  await checkLimits(vm);
  await report(vm, "the daemons stay in memory, and each container has its limits or the ceiling");
  await checkCeilingLasts(vm);
  await report(vm, "the ceiling outlasted docker update and daemon-reload, while Wherry was stopped");
  await leakInLimit(vm);
  await report(vm, "--memory ended a process that leaked, and its service ran on");
  await leakToCeiling(vm);
  await makeMemoryShort(vm);
  await report(vm, "memory is short");

  await vm.reboot();
  await untilReady(vm);
  await untilOutputMatches(vm, requestShop, /^200$/m);
  await checkSwap(vm);
  await checkLimits(vm);
  const condition = `wherry get node boat -o jsonpath='{.status.conditions[?(@.type=="PodsExceedMemory")].status}'`;
  match(await vm.run(condition), /True/);
  ok(!(await vm.run("dmesg")).includes("Killed process"));
  await report(vm, "after a reboot, the apps run with swap, their limits and the ceiling, and memory counts as short");
}
