/** Cuts the power of a VM during writes: `bun run power-cut --help`. Requires dist/wherry. */
import { parseArgs } from "node:util";
import { eventually } from "../e2e/support/command.ts";
import { installNode, until, untilReady } from "./node_on_vm.ts";
import { VirtualMachine } from "./virtual_machine.ts";

const usage = `Usage: bun run power-cut [OPTIONS]

Boots a Debian VM with systemd and Docker, installs dist/wherry as in docs/guides/install.md, and cuts the power while
ConfigMaps are being written. After each cut, every acknowledged write must be present, and the application must
recover automatically. Takes about ten minutes, plus five for each cut. Requires root, qemu-system-x86, debootstrap and
openssh-client.

Options:
  --cuts N         Number of power cuts (default: 2)
  --release NAME   Debian release: bookworm has Docker 20.10, trixie 26.1, forky 28.5 (default: bookworm)
  --directory DIR  Cache for the 2 GB disk image (default: $TMPDIR/wherry-machine)`;

const { values } = parseArgs({
  options: {
    cuts: { type: "string", default: "2" },
    release: { type: "string", default: "bookworm" },
    directory: { type: "string" },
    help: { type: "boolean", short: "h", default: false },
  },
});
const cuts = Number(values.cuts);
if (values.help || !(cuts > 0)) {
  console.log(usage);
  process.exit(values.help ? 0 : 2);
}

const writesTimeoutMs = 600_000;
const { release, directory } = values;
const vm = await VirtualMachine.start({ release, ...(directory === undefined ? {} : { directory }) });
const servesPage = async () => {
  const address = await vm.run("wherry get service web --template={{.spec.clusterIP}}");
  return (await vm.run(`curl -sS --max-time 5 http://${address.trim()}:8080/`)).includes("nginx");
};
/** Names of ConfigMaps whose creation was acknowledged. */
const acknowledged: string[] = [];
const secondsSince = (from: number) => Math.round((performance.now() - from) / 1000);
try {
  await installNode(vm);
  await vm.run("wherry create deployment web --image=nginx:latest --port=80 --replicas=2");
  await vm.run("wherry expose deployment web --port=8080 --target-port=80");
  await until("the page", servesPage);
  // Flush the installation to disk, so that the power cuts affect only later writes.
  await vm.run("sync");
  const versions = "{.items[0].status.nodeInfo.containerRuntimeVersion} {.items[0].status.nodeInfo.kernelVersion}";
  console.log(`the page is served: ${await vm.run(`wherry get nodes -o jsonpath='${versions}'`)}`);

  for (let cut = 1; cut <= cuts; cut++) {
    const before = acknowledged.length;
    const target = before + 5 + Math.floor(Math.random() * 20);
    const create = `wherry create configmap "cut-${cut}-$i" --from-literal=n=$i >/dev/null && echo "cut-${cut}-$i"`;
    vm.follow(`i=0; while true; do i=$((i + 1)); ${create}; done`, (name) => acknowledged.push(name));
    await eventually("writes", () => acknowledged.length >= target, writesTimeoutMs);
    await vm.cutPower();
    const cutAtMs = performance.now();
    await vm.boot();
    const booted = secondsSince(cutAtMs);
    await untilReady(vm);
    const ready = secondsSince(cutAtMs);
    const present = new Set((await vm.run("wherry get configmaps -o name")).split("\n"));
    const lost = acknowledged.filter((name) => !present.has(`configmap/${name}`));
    if (lost.length > 0) throw new Error(`acknowledged writes were lost: ${lost.join(", ")}`);
    await until("the page", servesPage);
    console.log(
      `cut ${cut}: ${acknowledged.length - before} writes acknowledged before it, none lost; booted after ${booted} s, the API after ${ready} s, the page after ${secondsSince(cutAtMs)} s`,
    );
  }
} finally {
  await vm.remove();
}
process.exit(0);
