/** Checks two servers at publicly routable addresses. The addresses exist only on the VMs' closed network. */
import assert from "node:assert/strict";
import { z } from "zod";
import { freePort } from "../../../src/env/real/real.test_support.ts";
import { installNode, installWithoutStart, until } from "../node_on_vm.ts";
import { VirtualMachine } from "../virtual_machine.ts";
import { apply, pod, untilOutputMatches, untilServed } from "./check.ts";
import { packages } from "./context.ts";

export interface Pair {
  readonly first: VirtualMachine;
  readonly second: VirtualMachine;
}

const addresses = { first: "11.0.0.11", second: "11.0.0.12" };
const advice = /wireguard-tools.*UDP port 51820.*--pod-network vxlan/s;
/** Like a provider's firewall, this is out of Wherry's reach, which opens only input chains. */
const blockPort = `nft 'table ip provider { chain in { type filter hook prerouting priority raw; udp dport 51820 drop; }; }'`;
const openPort = "nft delete table ip provider";
const readiness = `wherry get node skiff -o jsonpath='{.status.conditions[?(@.type=="Ready")]}'`;

const Findings = z.array(z.object({ id: z.string(), severity: z.string(), command: z.string() }));
const IperfReport = z.object({ end: z.object({ sum_received: z.object({ bits_per_second: z.number() }) }) });

/** The caller must remove the VMs. */
export async function startPair(release: string): Promise<Pair> {
  const port = await freePort();
  const start = (name: string, address: string) =>
    VirtualMachine.start({ release, packages, disabled: ["firewalld"], name, lan: { port, address: `${address}/24` } });
  const first = await start("boat", addresses.first);
  return { first, second: await start("skiff", addresses.second) };
}

export async function installPair({ first, second }: Pair): Promise<void> {
  await Promise.all([installNode(first), installWithoutStart(second)]);
  await first.run("wherry create deployment web --image=nginx:1.27 --port=80 && wherry expose deployment web");
  await untilOutputMatches(first, "wherry get nodes", /boat +Ready/);
}

async function join({ first, second }: Pair): Promise<{ readonly code: number | null; readonly output: string }> {
  const token = (await first.run("wherry token create")).trim();
  const { code, stdout } = await second.attempt(
    `wherry join --server https://${addresses.first}:6443 --token ${token} 2>&1`,
  );
  console.log(`wherry join exited with ${code}:\n${stdout}`);
  return { code, output: stdout };
}

export async function refusesWithoutProgram(pair: Pair): Promise<void> {
  for (const [vm, subject] of [
    [pair.second, "this host"],
    [pair.first, "the node boat"],
  ] as const) {
    await vm.run("mv /usr/bin/wg /root/wg");
    const { code, output } = await join(pair);
    await vm.run("mv /root/wg /usr/bin/wg");
    assert.equal(code, 2);
    assert.match(output, new RegExp(`${subject} lacks the program wg`));
    assert.match(output, advice);
    await pair.second.run("test ! -e /var/lib/wherry");
    assert.doesNotMatch(await pair.first.run("wherry member list; ls /var/lib/wherry"), /skiff|wireguard/);
  }
}

export async function waitsForHandshake(pair: Pair): Promise<void> {
  const { first, second } = pair;
  await first.run(blockPort);
  const { code, output } = await join(pair);
  assert.equal(code, 1);
  assert.match(output, advice);
  await untilOutputMatches(first, readiness, /no WireGuard handshake with boat/);
  await apply(first, pod("far", { nodeSelector: { "kubernetes.io/hostname": "skiff" } }));
  await untilOutputMatches(first, "wherry describe pod far", /FailedScheduling/);
  await first.run(openPort);
  await untilServed(second, "far");
  await untilPathIs(pair, "wherry-wg");
  assert.doesNotMatch(await first.run("ip link"), /wherry-vxlan/);
  assert.equal(await unencryptedFinding(first), undefined);
}

export async function switchesExistingPair(pair: Pair): Promise<void> {
  const { first, second } = pair;
  // This is the state in which an earlier version leaves a pair.
  const record = "/var/lib/wherry/installation.json";
  const { publicJoin: _, ...earlier } = z.looseObject({}).parse(JSON.parse(await second.run(`cat ${record}`)));
  await second.put(record, JSON.stringify(earlier), "600");
  await second.run("systemctl restart wherry");
  await until("the mark's removal", () => first.run("wherry annotate node skiff wherry.io/wireguard-default-"));
  await untilPathIs(pair, "wherry-vxlan");
  await untilServed(second, "far");
  await printThroughput(pair, "VXLAN");
  const finding = await unencryptedFinding(first);
  assert.equal(finding?.severity, "high");

  await first.run(blockPort);
  const refused = await first.attempt(finding.command);
  assert.match(refused.stderr, /boat got no handshake with skiff/);
  assert.match(refused.stderr, advice);
  assert.match(await second.run("ip route get 10.42.0.2"), /wherry-vxlan/);
  assert.doesNotMatch(await first.run("ip link"), /wherry-wg/);
  await first.run(openPort);

  console.log(await first.run(finding.command));
  await untilPathIs(pair, "wherry-wg");
  await untilServed(second, "far");
  assert.equal(await unencryptedFinding(first), undefined);
  await printThroughput(pair, "WireGuard");
}

async function untilPathIs({ first, second }: Pair, device: string): Promise<void> {
  await untilOutputMatches(first, "ip route get 10.42.1.2", new RegExp(device));
  await untilOutputMatches(second, "ip route get 10.42.0.2", new RegExp(device));
}

async function unencryptedFinding(vm: VirtualMachine) {
  const { stdout } = await vm.attempt("wherry doctor --nodes -o json");
  return Findings.parse(JSON.parse(stdout)).find(({ id }) => id === "PodTrafficUnencrypted");
}

/** Sends one TCP stream through the tunnel, from the second node's bridge address to the first one's. */
async function printThroughput({ first, second }: Pair, tunnel: string): Promise<void> {
  const rates: number[] = [];
  for (let round = 0; round < 3; round++) {
    await first.run("iperf3 --server --one-off --daemon --port 5202");
    const report = await until("iperf3", () => second.run("iperf3 --client 10.42.0.1 --port 5202 --time 10 --json"));
    rates.push(Math.round(IperfReport.parse(JSON.parse(report)).end.sum_received.bits_per_second / 1e6));
  }
  console.log(`${tunnel}: ${rates.join(", ")} Mbit/s`);
}
