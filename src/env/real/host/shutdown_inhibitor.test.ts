import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { logindDropInPath } from "./shutdown_inhibitor.ts";

const directory = mkdtempSync(join(tmpdir(), "wherry-power-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Installs a shell script that fakes one of systemd's commands. */
function installFakeTool(name: string, script: string): void {
  writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`);
  chmodSync(join(directory, name), 0o755);
}

test("a host shutdown is detected, and delayed until the lock is released", async () => {
  installFakeTool(
    "busctl",
    `case $1 in
get-property) echo "t $(cat ${directory}/conf.d/* 2>/dev/null | sed -n 's/InhibitDelayMaxSec=//p' | tail -1)000000";;
monitor) printf '  MESSAGE "b" {\\n          BOOLEAN true;\\n  };\\n'; exec sleep 60;;
esac`,
  );
  installFakeTool("systemctl", `echo "$*" >>${directory}/systemctl.log`);
  installFakeTool("systemd-inhibit", `echo "$1 $2" >${directory}/lock.log; cat; echo released >>${directory}/lock.log`);
  // Like logind, the fake busctl above uses the value from the last file in sort order.
  mkdirSync(join(directory, "conf.d"));
  writeFileSync(join(directory, "conf.d", "unattended-upgrades-logind-maxdelay.conf"), "InhibitDelayMaxSec=20\n");
  const settingsPath = join(directory, "conf.d", basename(logindDropInPath));
  const program = `
    import { createShutdownInhibitor } from ${JSON.stringify(join(import.meta.dir, "shutdown_inhibitor.ts"))};
    import { realClock } from ${JSON.stringify(join(import.meta.dir, "../clock.ts"))};
    const quiet = () => {};
    const log = { debug: quiet, info: quiet, warn: console.log, error: quiet, with: () => log };
    const paths = { systemdMarkerPath: ${JSON.stringify(directory)}, dropInPath: ${JSON.stringify(settingsPath)} };
    const shutdown = await createShutdownInhibitor({ clock: realClock, log, ...paths }).waitForShutdown(30, new AbortController().signal);
    console.log("shutdown delay: " + shutdown.seconds);
    shutdown.release();
  `;
  writeFileSync(join(directory, "program.ts"), program);
  const env = { ...process.env, PATH: `${directory}:${process.env.PATH}` };
  const result = spawnSync(process.execPath, [join(directory, "program.ts")], { encoding: "utf8", env });
  expect(result.stdout, result.stderr).toBe("shutdown delay: 30\n");
  const readLockLog = () => readFileSync(join(directory, "lock.log"), "utf8");
  // The lock process exits shortly after its parent.
  for (let tries = 0; tries < 500 && !readLockLog().includes("released"); tries++) await Bun.sleep(10);
  expect(readLockLog()).toBe("--what=shutdown --mode=delay\nreleased\n");
  expect(readFileSync(settingsPath, "utf8")).toContain("InhibitDelayMaxSec=30");
  expect(readFileSync(join(directory, "systemctl.log"), "utf8")).toBe("kill --signal=HUP systemd-logind\n");
  expect(existsSync(logindDropInPath)).toBe(false);
});
