/** Finds out whether this host can use WireGuard, and leaves nothing behind. */
import { createSocket } from "node:dgram";
import { readFile } from "node:fs/promises";
import { run } from "../../../env/real/host/run_tool.ts";
import { wireguard } from "../node_paths.ts";

/** Says what the host lacks, as the rest of a sentence that starts with the host. Never throws. */
export async function findWireguardProblem(): Promise<string | undefined> {
  const problems: string[] = [];
  const program = await run("wg", ["--version"]).catch(() => undefined);
  if (program?.code !== 0) problems.push("lacks the program wg (apt-get install wireguard-tools)");
  if (!(await hasDevice(wireguard.device))) {
    // The device disappears with its network namespace.
    const command = ["--net", "ip", "link", "add", wireguard.device, "type", "wireguard"];
    const created = await run("unshare", command).catch(() => undefined);
    if (created?.code !== 0) problems.push("has a kernel without the WireGuard module");
    if (await isPortTaken()) problems.push(`has another program or tunnel on UDP port ${wireguard.port}`);
  }
  return problems.length === 0 ? undefined : problems.join(", and ");
}

export async function hasDevice(name: string): Promise<boolean> {
  return new RegExp(`^\\s*${name}:`, "m").test(await readFile("/proc/net/dev", "utf8"));
}

function isPortTaken(): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket("udp4");
    socket.once("error", (error) => {
      socket.close();
      resolve("code" in error && error.code === "EADDRINUSE");
    });
    socket.bind({ port: wireguard.port, exclusive: true }, () => socket.close(() => resolve(false)));
  });
}
