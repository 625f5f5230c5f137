/**
 * The suite's privileged pods write to /tmp and enter the mounts of process 1, and some tests name public addresses.
 * The cluster therefore runs with its own process 1, mounts and network, and nothing can leave that network.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { cacheDirectory } from "../../../scripts/cache_directory.ts";
import { must } from "../../e2e/support/command.ts";
import { root } from "../../e2e/support/node_under_test.ts";
import { suiteDirectory } from "./programs.ts";

/** The hosts' default gateway. It serves DNS and the images, and has no route of its own. */
export const gateway = "192.0.2.1";

/** Resolves to the exit code of `script`. All processes in the enclosure exit with it. */
export async function runEnclosed(script: string, args: readonly string[], reports: string): Promise<number> {
  const scratch = mkdtempSync(join(suiteDirectory, "enclosure-"));
  const namespaces = ["--mount", "--pid", "--ipc", "--uts", "--net", "--fork", "--kill-child"];
  const shared = [root, dirname(process.execPath), cacheDirectory, reports];
  const enclose = [join(import.meta.dirname, "enclose.sh"), scratch, gateway, ...shared];
  const child = spawn("unshare", [...namespaces, ...enclose, "--", process.execPath, script, ...args], {
    // The host's variables may name proxies, a Docker daemon or settings of Wherry.
    env: {
      PATH: process.env.PATH,
      HOME: "/tmp",
      WHERRY_CACHE: cacheDirectory,
      WHERRY_EXECUTABLE: join(reports, "wherry"),
    },
    stdio: ["ignore", "inherit", "inherit"],
  });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill("SIGKILL"));
  await once(child, "exit");
  rmSync(scratch, { recursive: true, force: true, maxRetries: 10 });
  return child.exitCode ?? 1;
}

/** Throws unless this process is in a network namespace whose only interface is the loopback, without any route. */
export async function assertNoWayOut(): Promise<void> {
  const Links = z.object({ ifname: z.string(), flags: z.string().array() }).array();
  const links = Links.parse(JSON.parse(await must("ip", ["-json", "link"])));
  const active = links.filter(({ ifname, flags }) => ifname !== "lo" && flags.includes("UP"));
  const routes = (await must("ip", ["route", "show", "table", "all"])).trim();
  if (active.length > 0 || routes !== "")
    throw new Error(`The enclosure is not isolated: it has ${active.map(({ ifname }) => ifname).join(", ")} ${routes}`);
}
