import { afterEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isHostShuttingDown, shutdownDropIns } from "./unit_order.ts";

const { PATH } = process.env;
afterEach(() => {
  process.env.PATH = PATH;
});

test.each([
  ["0::/system.slice/wherry.service\n", "wherry.service"],
  [
    "2:cpu:/system.slice/other.service\n1:name=systemd:/system.slice/system-node.slice/node@a.service\n",
    "node@a.service",
  ],
])("the drop-ins name the service in %j, and its tunnels", (cgroups, unit) => {
  expect(shutdownDropIns(cgroups, ["wg0.conf", "private.key", "not an interface.conf"])).toMatchObject({
    [`${unit}.d`]: "[Unit]\nAfter=tailscaled.service wg-quick@wg0.service\n",
    "wherry-.scope.d": `[Unit]\nBefore=${unit}\n`,
    "wherry_containers.slice.d": "[Unit]\nDefaultDependencies=no\n",
  });
});

test.each([
  "0::/\n",
  "0::/user.slice/user-0.slice/session-3.scope\n",
  "0::/user.slice/user@0.service/app.slice/a.service\n",
])("a process in %j writes no drop-ins", (cgroups) => expect(shutdownDropIns(cgroups, [])).toEqual({}));

test.each([
  ["echo stopping; exit 1", true],
  ["echo degraded; exit 1", false],
  ['[ -e "$0.asked" ] && echo stopping || { : >"$0.asked"; kill $$; }', true],
  ["exit 1", false],
])("if systemctl runs %j, that the host is shutting down is %p", async (script, expected) => {
  const directory = mkdtempSync(join(tmpdir(), "wherry-systemctl-"));
  writeFileSync(join(directory, "systemctl"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  process.env.PATH = directory;
  expect(await isHostShuttingDown().finally(() => rmSync(directory, { recursive: true }))).toBe(expected);
});
