/** Tests the real peer link between processes: across network partitions, and between runtimes. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawn, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import type { PeerIdentity } from "../../pki.ts";
import { pki, until } from "../real.test_support.ts";
import { canForgeKeys, openNode, startForger, wasForgerRejected } from "./link.test_support.ts";

setDefaultTimeout(60_000);

const testdata = join(import.meta.dirname, "testdata");
const root = join(import.meta.dirname, "..", "..", "..", "..");
const deno = join(root, "node_modules", "@deno", `linux-${process.arch}-glibc`, "deno");
const canPartition = spawnSync("unshare", ["-n", "nft", "list", "tables"]).status === 0;
const PartitionLine = z.object({ partition: z.string() });

test.skipIf(!canPartition)(
  "both peers detect a partition, even a one-way one, and reconnect when it heals (needs root and nft)",
  () => {
    const result = spawnSync("unshare", ["-n", process.execPath, join(testdata, "partition_scenario.ts")], {
      encoding: "utf8",
    });
    expect(result.stderr).toBe("");
    // The scenario fails if a step takes more than 15 s. TCP alone would take minutes.
    const partitions = result.stdout.split("\n", 4).map((line) => PartitionLine.parse(JSON.parse(line)).partition);
    expect(partitions).toEqual(["link down", "nothing comes in", "nothing goes out", "both ways"]);
  },
);

describe.skipIf(!existsSync(deno))("on Deno (needs Deno)", () => {
  let bunIdentity: PeerIdentity;
  let denoIdentity: PeerIdentity;
  const closers: (() => unknown)[] = [];

  beforeEach(async () => {
    [bunIdentity, denoIdentity] = [await pki.createPeerIdentity("bun"), await pki.createPeerIdentity("deno")];
  });
  afterEach(async () => {
    for (const close of closers.splice(0)) await close();
  });

  /** Starts a peer on Deno. It accepts `bunIdentity` as its only peer, and dials that peer at `addresses`. */
  const startDenoPeer = async (addresses: readonly string[]) => {
    const args = ["run", "--allow-all", "--config", join(root, "deno.json"), join(testdata, "peer_process.ts")];
    const peer = spawn(deno, args, { stdio: ["pipe", "pipe", "inherit"] });
    closers.push(() => peer.kill());
    let output = "";
    peer.stdout.on("data", (chunk: Buffer) => {
      output += chunk.toString();
    });
    const other = { publicKey: bunIdentity.publicKeySha256, addresses };
    peer.stdin.write(`${JSON.stringify({ identity: denoIdentity, address: "127.0.0.1", port: 0, other })}\nstatus\n`);
    await until(() => output.includes("\n"), "the peer on Deno");
    const { port } = z.object({ port: z.number() }).parse(JSON.parse(output));
    return { port, requestStatus: () => void peer.stdin.write("status\n"), output: () => output };
  };

  for (const [role, dials] of [
    ["dials", true],
    ["is dialled", false],
  ] as const) {
    test(`a Deno peer exchanges frames with a Bun peer when the Deno peer ${role}`, async () => {
      const bunPeer = await openNode(bunIdentity, [denoIdentity.publicKeySha256]);
      closers.push(() => bunPeer.network.close());
      const peer = await startDenoPeer(dials ? [`127.0.0.1:${bunPeer.network.port}`] : []);
      const addresses = dials ? [] : [`127.0.0.1:${peer.port}`];
      bunPeer.network.setPeers([{ publicKey: denoIdentity.publicKeySha256, addresses }]);
      await until(() => bunPeer.frames.length >= 3, "frames from Deno");
      // Send frame number 77. The Deno peer reports the latest frame number as `last` in its status.
      bunPeer.network.send(denoIdentity.publicKeySha256, Uint8Array.of(0, 0, 0, 77));
      await until(() => {
        peer.requestStatus();
        return peer.output().includes(`"last":77`);
      }, "the frame on Deno");
    });
  }

  test.skipIf(!canForgeKeys)("a certificate without its private key is rejected (needs node)", async () => {
    // A forger presents the certificate but signs with another key. It prints "accepted" if that works.
    const client = await startForger(bunIdentity, (await startDenoPeer([])).port);
    closers.push(() => client.stop());
    await until(() => wasForgerRejected("client", client), "the forged client to be rejected");
    // This forger is used only as a server, so its client side gets a dummy port.
    const server = await startForger(bunIdentity, 1);
    closers.push(() => server.stop());
    await startDenoPeer([server.address]);
    await until(() => wasForgerRejected("server", server), "the forged server to be rejected");
    expect(client.output() + server.output()).not.toContain("accepted");
  });
});
