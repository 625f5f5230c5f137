/** Installs the arm64 archive in an emulated Debian, and runs pods there: `bun run arm64-vm --help`. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { describeError } from "../../src/env/log.ts";
import { apply, pod, untilOutputMatches } from "./checks/check.ts";
import { untilReady } from "./node_on_vm.ts";
import { VirtualMachine } from "./virtual_machine.ts";

const usage = `Usage: bun run arm64-vm [--kernel PACKAGE] dist/wherry-VERSION-linux-arm64.tar.xz

Boots Debian 13 for arm64 in QEMU, installs the archive, and checks pods, Services, an Ingress and volumes. Build the
archive with ./scripts/build.sh --arch arm64 --packages. Requires root, qemu-system-arm, qemu-utils, kmod, cpio and
openssh-client.

Options:
  --kernel PACKAGE  Debian's kernel package (default: linux-image-arm64-16k, with 16 KiB pages like a Raspberry Pi 5)`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    kernel: { type: "string", default: "linux-image-arm64-16k" },
    help: { type: "boolean", short: "h", default: false },
  },
});
const [archivePath] = positionals;
if (values.help || archivePath === undefined) {
  console.log(usage);
  process.exit(values.help ? 0 : 2);
}
const archive = readFileSync(archivePath);

/** The other VMs' test images are built from the host's binaries, which cannot run here, so the VM builds this one. */
const buildImage = `mkdir -p image/bin image/tmp && cp /usr/bin/busybox image/bin/ &&
  chroot image /bin/busybox --install -s /bin && tar -C image -c . | docker import - busybox:1.36`;

const object = (apiVersion: string, kind: string, name: string, spec: object) => ({
  apiVersion,
  kind,
  metadata: { name },
  spec,
});

function deploy(vm: VirtualMachine): Promise<string> {
  // The subshell leaves an orphan, which the pause container must reap.
  const script = "(true &); uname -m > /data/index.html; ln -sfn /etc /data/link; exec httpd -f -p 80 -h /data";
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
  const web = pod(
    "web",
    { volumes, shareProcessNamespace: true, nodeSelector: { "kubernetes.io/arch": "arm64" } },
    { command: ["sh", "-c", script], volumeMounts: [{ name: "data", mountPath: "/data" }] },
  );
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "10Mi" } } };
  const backend = { service: { name: "web", port: { number: 80 } } };
  const rules = [{ host: "web.test", http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }];
  return apply(
    vm,
    object("v1", "PersistentVolumeClaim", "data", claim),
    { ...web, metadata: { name: "web", labels: { app: "web" } } },
    object("v1", "Service", "web", { selector: { app: "web" }, ports: [{ port: 80 }] }),
    object("networking.k8s.io/v1", "Ingress", "web", { rules }),
  );
}

const throughIngress = "curl -sS --max-time 60 -H 'Host: web.test' http://127.0.0.1/";

const checks: Readonly<Record<string, (vm: VirtualMachine) => Promise<void>>> = {
  "a pod with a volume serves requests through an Ingress": (vm) =>
    untilOutputMatches(vm, throughIngress, /^aarch64$/m),

  "the pod reaches its Service by name": (vm) =>
    untilOutputMatches(vm, "wherry exec web -- timeout 60 wget -qO- http://web", /^aarch64$/m),

  async "the node, both versions and the pause image report arm64"(vm) {
    const { metadata, status } = JSON.parse(await vm.run("wherry get node boat -o json"));
    assert.equal(metadata.labels["kubernetes.io/arch"], "arm64");
    assert.equal(status.nodeInfo.architecture, "arm64");
    const { clientVersion, serverVersion } = JSON.parse(await vm.run("wherry version -o json"));
    assert.deepEqual([clientVersion.platform, serverVersion.platform], ["linux/arm64", "linux/arm64"]);
    assert.equal(await vm.run("docker image inspect -f '{{.Architecture}}' wherry/pause:1"), "arm64\n");
  },

  async "the pause container reaps orphans"(vm) {
    const processes = await vm.run("wherry exec web -- ps -o pid,stat,comm");
    assert.match(processes, /^ +1 S +pause$/m);
    assert.doesNotMatch(processes, / Z/);
  },

  async "the kubelet's resident memory is the one that ps reports"(vm) {
    const metrics = await vm.run("wherry get --raw /api/v1/nodes/boat/proxy/metrics");
    const reported = Number(/^process_resident_memory_bytes (\S+)$/m.exec(metrics)?.[1]);
    const actual = 1024 * Number(await vm.run("ps -o rss= -p $(systemctl show -P MainPID wherry)"));
    assert(reported > actual / 2 && reported < actual * 2, `${reported} bytes, but ps reports ${actual}`);
  },

  async "a subPath does not follow a symbolic link out of its volume"(vm) {
    const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
    const volumeMounts = [{ name: "data", mountPath: "/link", subPath: "link" }];
    await apply(vm, pod("link", { volumes }, { volumeMounts }));
    await untilOutputMatches(vm, "wherry describe pod link", /leaves the volume/);
  },

  async "the pod keeps running across a restart of Wherry"(vm) {
    const containers = () => vm.run("docker ps --quiet --filter name=web");
    const before = await containers();
    assert.notEqual(before, "");
    await vm.run("systemctl restart wherry");
    await untilReady(vm);
    await untilOutputMatches(vm, throughIngress, /^aarch64$/m);
    assert.equal(await containers(), before);
  },
};

const vm = await VirtualMachine.start({
  release: "trixie",
  architecture: "arm64",
  kernel: values.kernel,
  memoryMb: 2048,
  // On a busy host, an emulated service can take longer to start than the default of 90 s.
  // The hardware database is not needed, and is slow to build.
  kernelParameters: "systemd.default_timeout_start_sec=1800 systemd.mask=systemd-hwdb-update.service",
});
let failed = 0;
try {
  await vm.put("wherry.tar.xz", archive);
  await vm.run("tar -xf wherry.tar.xz");
  await vm.run(`systemctl start docker && ${buildImage}`);
  console.log(await vm.run('uname -rm; echo "pages of $(getconf PAGESIZE) bytes"; docker --version'));
  console.log(await vm.run("./wherry-*-linux-arm64/install.sh --yes 2>&1"));
  await vm.run("systemctl enable --now wherry");
  await untilReady(vm);
  await deploy(vm);
  for (const [name, check] of Object.entries(checks))
    try {
      await check(vm);
      console.log(`ok    ${name}`);
    } catch (error) {
      failed++;
      console.log(`FAIL  ${name}: ${describeError(error)}`);
    }
} finally {
  await vm.remove();
}
console.log(`${Object.keys(checks).length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
