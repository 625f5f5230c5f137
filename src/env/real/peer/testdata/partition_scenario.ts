/**
 * Connects two peers in separate network namespaces with a veth pair, and partitions them in several ways. The "near"
 * peer runs in this process, and the "far" peer in a child process. Run this script as `unshare -n bun
 * partition_scenario.ts`. For each partition, it prints a JSON line with the detection time and the reconnection time.
 */
import { spawn, spawnSync } from "node:child_process";
import { readlinkSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { PeerIdentity } from "../../../pki.ts";
import { realClock } from "../../clock.ts";
import { pki, until } from "../../real.test_support.ts";
import { openSide, type SideConfig, type SideStatus } from "./peer_process.ts";

function run(...command: string[]): void {
  const [program = "", ...args] = command;
  const { status, stderr } = spawnSync(program, args, { encoding: "utf8" });
  if (status !== 0) throw new Error(`${command.join(" ")}: ${stderr}`);
}

const farProcess = spawn("unshare", ["-n", process.execPath, join(import.meta.dirname, "peer_process.ts")], {
  stdio: ["pipe", "pipe", "inherit"],
});
const runInFarNamespace = (...command: string[]) => run("nsenter", "-t", String(farProcess.pid), "-n", ...command);
// Wait until unshare has created the namespace.
const namespaceOf = (process: string) => readlinkSync(`/proc/${process}/ns/net`);
await until(() => namespaceOf(String(farProcess.pid)) !== namespaceOf("self"), "the namespace");
run("ip", "link", "add", "near", "type", "veth", "peer", "name", "far", "netns", String(farProcess.pid));
const bringLinkUp = () => {
  run("ip", "address", "replace", "198.51.100.1/24", "dev", "near");
  run("ip", "link", "set", "near", "up");
};
bringLinkUp();
runInFarNamespace("ip", "address", "add", "198.51.100.2/24", "dev", "far");
runInFarNamespace("ip", "link", "set", "far", "up");

const nearIdentity = await pki.createPeerIdentity("near");
const farIdentity = await pki.createPeerIdentity("far");
const configFor = (identity: PeerIdentity, address: string, other: PeerIdentity, otherAddress: string): SideConfig => ({
  identity,
  address,
  port: 2380,
  other: { publicKey: other.publicKeySha256, addresses: [`${otherAddress}:2380`] },
});
const replies = createInterface({ input: farProcess.stdout })[Symbol.asyncIterator]();
farProcess.stdin.write(`${JSON.stringify(configFor(farIdentity, "198.51.100.2", nearIdentity, "198.51.100.1"))}\n`);
const nearSide = await openSide(configFor(nearIdentity, "198.51.100.1", farIdentity, "198.51.100.2"));
const farStatus = async (): Promise<SideStatus> => {
  farProcess.stdin.write("status\n");
  return JSON.parse((await replies.next()).value ?? "");
};
/**
 * Waits until both sides report the given `isConnected` value. Returns the time at which the slower side changed state.
 */
const waitForBothSides = async (isConnected: boolean): Promise<number> => {
  const endMs = realClock.now() + 15_000;
  while (true) {
    const farSide = await farStatus();
    if (!nearSide.inOrder || !farSide.inOrder) throw new Error("a frame was duplicated or reordered");
    if (nearSide.isConnected === isConnected && farSide.isConnected === isConnected)
      return Math.max(nearSide.changedMs, farSide.changedMs);
    if (realClock.now() > endMs) throw new Error(`not ${isConnected ? "connected" : "disconnected"} within 15 s`);
    await new Promise<void>((resolve) => realClock.schedule(10, resolve));
  }
};
const dropPackets = (hook: string) => {
  run("nft", "add", "table", "inet", "cut");
  run("nft", "add", "chain", "inet", "cut", hook, `{ type filter hook ${hook} priority 0; policy drop; }`);
};
const partitions: [string, () => void, () => void][] = [
  ["link down", () => run("ip", "link", "set", "near", "down"), bringLinkUp],
  ["nothing comes in", () => dropPackets("input"), () => run("nft", "delete", "table", "inet", "cut")],
  ["nothing goes out", () => dropPackets("output"), () => run("nft", "delete", "table", "inet", "cut")],
  [
    "both ways",
    () => {
      dropPackets("input");
      dropPackets("output");
    },
    () => run("nft", "delete", "table", "inet", "cut"),
  ],
];
for (const [partition, startPartition, heal] of partitions) {
  await waitForBothSides(true);
  const partitionedAtMs = realClock.now();
  startPartition();
  const detectionMs = (await waitForBothSides(false)) - partitionedAtMs;
  const healedAtMs = realClock.now();
  heal();
  const reconnectionMs = (await waitForBothSides(true)) - healedAtMs;
  console.log(JSON.stringify({ partition, detectionMs, reconnectionMs }));
}
farProcess.kill();
process.exit(0);
