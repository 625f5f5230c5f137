/** Runs builds beside an app on a host with 1 GB: `bun run small-host-builds --help`. Requires dist/wherry. */
import { equal, match, notEqual, ok } from "node:assert/strict";
import { parseArgs } from "node:util";
import { untilOutputMatches } from "./checks/check.ts";
import { installNode, until } from "./node_on_vm.ts";
import { VirtualMachine } from "./virtual_machine.ts";

const usage = `Usage: bun run small-host-builds [OPTIONS]

Boots a Debian 13 VM with 1 GB of memory, no swap, cgroups v2, AppArmor and Docker's systemd cgroup driver, and installs
dist/wherry. It builds an app, and sends it requests through an Ingress while one build step spins and another allocates
without end. The builder's limits must be in force, the second build must be reported as out of memory, no pod may
restart, and no request may fail. Requires root, qemu-system-x86, debootstrap and openssh-client.

Options:
  --directory DIR  Cache for the 2 GB disk image (default: $TMPDIR/wherry-machine)`;

const { values } = parseArgs({
  options: { directory: { type: "string" }, help: { type: "boolean", short: "h", default: false } },
});
const { help, ...cache } = values;
if (help) {
  console.log(usage);
  process.exit(0);
}

const vm = await VirtualMachine.start({ release: "trixie", packages: ["docker-buildx"], memoryMb: 1024, ...cache });

const report = (step: string) => console.log(`${String(Math.round(performance.now() / 1000)).padStart(5)} s  ${step}`);
const builders = async () => (await vm.run("docker ps --all --quiet --filter name=wherry-builder")).trim();
const curl = "curl -s --max-time 30 -H 'Host: shop.example'";
const shopUrl = "http://10.0.2.15/";
/** The output changes if a daemon or a container restarts. */
const runningProcesses = () =>
  vm.run("systemctl show -p MainPID wherry docker containerd; docker inspect -f '{{.State.Pid}}' $(docker ps -q)");

/** Returns the last line of the output, which is the image's name or the error. It cancels an unfinished build. */
async function build(page: string, instruction: string): Promise<string> {
  await vm.run(`mkdir -p shop && echo ${page} >shop/index.html && touch -d @0 shop/index.html`);
  await vm.put("shop/Dockerfile", `FROM busybox:1.36\nCOPY index.html /www/\n${instruction}\n`);
  // The emulated CLI takes many seconds to start. With an SSH session's CPU weight, it would starve the app meanwhile.
  const cli = "systemd-run --quiet --scope -p CPUWeight=1 wherry";
  return (await vm.run(`${cli} build shop --key shop 2>&1 | tee -a builds.log | tail -n 1`)).trim();
}

async function buildShop(page: string): Promise<string> {
  const image = await build(page, 'RUN test -s /www/index.html\nCMD ["httpd", "-f", "-h", "/www"]');
  match(image, /^wherry\.invalid\//);
  return image;
}

async function deployShop(image: string): Promise<void> {
  await vm.run(`wherry run shop --image=${image} --port=80 --expose`);
  await vm.run("wherry create ingress shop --rule='shop.example/*=shop:80'");
  await untilOutputMatches(vm, `${curl} ${shopUrl}`, /^one$/m);
}

async function checkLimits(stepPid: string): Promise<void> {
  const cgroup = await vm.run(`cat /proc/${stepPid}/cgroup`);
  const scope = new RegExp(`^0::(.*/docker-${await builders()}\\w+\\.scope)/`).exec(cgroup)?.[1];
  ok(scope, `the step is outside the builder's cgroup: ${cgroup}`);
  const files = "memory.max memory.swap.max pids.max cpu.weight io.weight";
  const limits = await vm.run(`cd /sys/fs/cgroup${scope} && grep . ${files}`);
  report(`a step spins in ${scope}, with ${limits.trim().replaceAll("\n", ", ")}`);
  match(limits, /^memory.max:\d{9}\nmemory.swap.max:0\npids.max:4096\ncpu.weight:1\nio.weight:default 1\n/);
  equal(await vm.run(`cat /proc/${stepPid}/oom_score_adj`), "1000\n");
}

async function spinAndCancel(firstImage: string): Promise<void> {
  const spinning = build("one", "RUN md5sum /dev/zero");
  const stepPid = await Promise.race([spinning, until("the step", () => vm.run("sleep 10; pgrep -x md5sum"))]);
  match(stepPid, /^\d+\n$/);
  await checkLimits(stepPid.trim());
  notEqual(await buildShop("two"), firstImage);
  match(await spinning, /a newer build replaces it/);
  report("a newer build cancelled that build, and saw an edit that changed neither size nor mtime");
}

async function allocateWithoutEnd(): Promise<void> {
  // tail buffers a line until its newline, and /dev/zero has none.
  const error = await build("one", "RUN tail /dev/zero");
  match(error, /^error: the build ran out of memory: its limit on boat is \d+Mi/);
  report(error);
}

/** Sends a request each second. The returned function checks that all requests so far succeeded, with no restart. */
async function startLoad(): Promise<() => Promise<void>> {
  const before = await runningProcesses();
  const seconds: number[] = [];
  let failures = 0;
  const format = "%{stderr}%{http_code} %{time_total} %{errormsg}\\n";
  vm.follow(`${curl} --rate 1/s -o /dev/null -w '${format}' '${shopUrl}?[1-100000]' 2>&1`, (line) => {
    seconds.push(Number(line.split(" ")[1]));
    if (/^200 \S+ $/.test(line)) return;
    failures++;
    report(`a request failed: ${line}`);
  });
  return async () => {
    const count = seconds.length;
    await until("the request in flight", async () => seconds.length > count);
    await until("the builder to be removed", async () => (await builders()) === "");
    equal(await runningProcesses(), before);
    report(`no pod restarted; ${failures} of ${seconds.length} requests failed; slowest: ${Math.max(...seconds)} s`);
    equal(failures, 0);
  };
}

try {
  match(await vm.run("docker info -f '{{.CgroupDriver}} {{.CgroupVersion}}'"), /^systemd 2$/m);
  await installNode(vm, {}, { appliesFixes: true });
  report("the node is ready");
  const image = await buildShop("one");
  await deployShop(image);
  report("the app was built, and responds");

  const expectUndisturbed = await startLoad();
  await allocateWithoutEnd();
  await expectUndisturbed();
  await spinAndCancel(image);
  await expectUndisturbed();
} catch (error) {
  console.error(await vm.run("tail -n 40 builds.log; journalctl -u wherry -n 40; dmesg | tail -20").catch(String));
  throw error;
} finally {
  await vm.remove();
}
process.exit(0);
