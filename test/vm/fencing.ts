/** Tests the fencing guard with softdog, cgroups v2 and Docker's systemd driver: `bun run fencing --help`. */
import { equal, match, notEqual } from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { podCgroup } from "../../src/node/docker/real/pod_cgroups.ts";
import { eventually, must } from "../e2e/support/command.ts";
import { VirtualMachine } from "./virtual_machine.ts";

const usage = `Usage: bun run fencing [OPTIONS]

Boots a Debian VM and runs the fencing guard in it with a real watchdog. An expired lease must freeze the pod, a release
must not reset the VM, and killing the guard must. Requires root, qemu-system-x86, debootstrap, openssh-client, and the
images of scripts/test_images.ts.

Options:
  --directory DIR  Cache for the 2 GB disk image (default: $TMPDIR/wherry-machine)`;

const { values } = parseArgs({ options: { directory: { type: "string" }, help: { type: "boolean", short: "h" } } });
if (values.help) {
  console.log(usage);
  process.exit(0);
}

const { directory } = values;
const scratch = mkdtempSync(join(tmpdir(), "wherry-fencing-"));
const vm = await VirtualMachine.start({ release: "bookworm", ...(directory === undefined ? {} : { directory }) });
const podUid = "0000-1111";
const instructGuard = (instruction: string) => vm.run(`/root/guard-driver ${podUid} ${instruction}`);
const startWriter = () =>
  vm.run(
    `docker run -d --network none --cgroup-parent ${podCgroup("systemd", podUid)} -v /root/data:/data busybox ` +
      "sh -c 'while true; do echo >>/data/log; sleep 0.2; done'",
  );
const linesWrittenAfter = (afterSeconds: number) => vm.run(`sleep ${afterSeconds}; wc -l </root/data/log`);
try {
  const [driver, image] = [join(scratch, "guard-driver"), join(scratch, "busybox.tar")];
  await must(process.execPath, [
    "build",
    "--compile",
    join(import.meta.dirname, "guard_driver.ts"),
    "--outfile",
    driver,
  ]);
  await must("docker", ["save", "-o", image, "busybox:latest"]);
  await vm.put("/root/guard-driver", readFileSync(driver), "755");
  await vm.run("systemctl start docker && docker load", readFileSync(image));
  equal(await vm.run("docker info -f '{{.CgroupDriver}} {{.CgroupVersion}}'"), "systemd 2\n");
  await startWriter();

  await instructGuard("5");
  match(await vm.run("cat /proc/$(cat /run/wherry-fence-*/pid)/cgroup"), /wherry-fence-.*\.scope/);
  equal(await vm.run("cd /sys/class/watchdog/watchdog0 && cat state timeout"), "active\n10\n");
  const frozenAt = await linesWrittenAfter(7);
  await vm.run("systemctl daemon-reload");
  equal(await linesWrittenAfter(15), frozenAt);
  await instructGuard("600");
  notEqual(await linesWrittenAfter(2), frozenAt);
  console.log("an expired lease froze the pod without a reset, and a new lease thawed it");

  await instructGuard("kill");
  await eventually("the pod to exit", async () => (await vm.run("docker ps -q")) === "", 60_000);
  await instructGuard("release");
  equal(await vm.run("sleep 15; cat /sys/class/watchdog/watchdog0/state"), "inactive\n");
  console.log("the pod was killed, and a release stopped the watchdog without a reset");

  await startWriter();
  // Hardware watchdogs usually have a longer timeout, which the guard must shorten at its next lease.
  await vm.run("wdctl --settimeout 60");
  await instructGuard("600");
  await vm.run("kill -KILL $(cat /run/wherry-fence-*/pid)");
  const killedMs = performance.now();
  await eventually("the watchdog to reset the VM", () => !vm.isRunning, 15_000);
  console.log(`killing the guard reset the VM after ${((performance.now() - killedMs) / 1000).toFixed(1)} s`);
} finally {
  await vm.remove();
  rmSync(scratch, { recursive: true });
}
process.exit(0);
