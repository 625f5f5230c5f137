/** Checks `wherry upgrade` under systemd, with a real power cut. */
import { equal, match } from "node:assert/strict";
import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { must } from "../../e2e/support/command.ts";
import { root } from "../../e2e/support/node_under_test.ts";
import type { VirtualMachine } from "../virtual_machine.ts";
import { type Check, untilOutputMatches, untilServed } from "./check.ts";

const later = "9.9.9+g0123abcd";
const timeoutMs = 600_000;
const installedVersion = "wherry version --client -o json";

/** Copies an archive with the executable that `make` writes to the VM, and returns the command that installs it. */
async function upgradeCommand(machine: VirtualMachine, make: (path: string) => Promise<unknown>): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), "wherry-archive-"));
  try {
    await mkdir(join(directory, "wherry-later"));
    await make(join(directory, "wherry-later", "wherry"));
    await must("tar", ["-I", "gzip -1", "-cf", "later.tar.gz", "wherry-later"], { cwd: directory, timeoutMs });
    await machine.put("/root/later.tar.gz", await readFile(join(directory, "later.tar.gz")));
    await machine.put("/root/SHA256SUMS", await must("sha256sum", ["later.tar.gz"], { cwd: directory }));
    return "wherry upgrade /root/later.tar.gz --timeout 10m";
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** An executable that reports a version, and then runs `script` instead of a node. */
const broken = (script: string) => (path: string) =>
  writeFile(path, `#!/bin/sh\n[ "$1" != version ] || exec echo '{"clientVersion":{"version":"9.0.0"}}'\n${script}\n`);

const laterBuild = (path: string) =>
  must(process.execPath, ["scripts/build.ts", "--outfile", path, "--version", later], { cwd: root, timeoutMs });

export const upgrade: Check = {
  name: "upgrade",
  description: "a failed and a good upgrade restart neither the unit nor a container, and a power cut rolls back",
  async run({ machine }) {
    const running = () => machine.run("systemctl show -p MainPID -p NRestarts wherry; docker ps -q | sort");
    const [before, version] = [await running(), await machine.run(installedVersion)];
    const crash = await upgradeCommand(machine, broken("exit 7"));
    match(await machine.run(`! ${crash} 2>&1`), /rolled back .* exited with code 7/);
    equal(await machine.run(installedVersion), version);

    match(await machine.run(await upgradeCommand(machine, laterBuild)), /The upgrade is complete/);
    match(await machine.run("wherry get nodes"), /9\.9\.9/);
    await untilServed(machine);
    equal(await running(), before);

    const hang = await upgradeCommand(machine, broken("touch /root/on-trial; exec sleep 3600"));
    await machine.run(`systemd-run --quiet ${hang}`);
    await untilOutputMatches(machine, "ls /root", /on-trial/);
    await machine.cut();
    await machine.boot();
    await untilOutputMatches(machine, "wherry upgrade --status 2>&1 || true", /rolled back/);
    match(await machine.run(installedVersion), /9\.9\.9/);
    await untilServed(machine);
  },
};
