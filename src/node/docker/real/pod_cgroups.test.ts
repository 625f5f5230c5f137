import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sharedCgroup } from "./pod_cgroups.ts";

test.each([
  ["systemctl", ""],
  ["nsenter", "--target 1 --mount systemctl "],
])("removes a pod's systemd slice with %s, without reloading systemd", (tool, prefix) => {
  const bin = mkdtempSync(join(tmpdir(), "wherry-cgroups-"));
  try {
    writeFileSync(join(bin, tool), `#!/bin/sh\necho "$*" >>${bin}/calls\n`, { mode: 0o755 });
    const module = JSON.stringify(join(import.meta.dir, "pod_cgroups.ts"));
    const program = `await (await import(${module})).removePodCgroup("wherry-pod1.slice")`;
    const { stderr } = spawnSync(process.execPath, ["-e", program], { env: { PATH: bin }, encoding: "utf8" });
    expect(readFileSync(join(bin, "calls"), "utf8"), stderr).toBe(
      `${prefix}stop wherry-pod1.slice\n${prefix}revert --no-reload wherry-pod1.slice\n`,
    );
  } finally {
    rmSync(bin, { recursive: true });
  }
});

const dropIn = "/wherry_containers.slice.d/50-wherry-shutdown.conf";
test.each([
  [[dropIn, "/system.slice/docker-s.scope"], "wherry_containers.slice"],
  [[dropIn, "/limited.slice/docker-s.scope"], undefined],
  [[dropIn, "/docker/s"], undefined],
  [["/system.slice/docker-s.scope"], undefined],
])("on a host with %j, the containers of the sandbox s run in %p", (paths, expected) => {
  expect(sharedCgroup("s", (path) => paths.some((end) => path.endsWith(end)))).toBe(expected);
});
