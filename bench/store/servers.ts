/**
 * Compares the memory of idle API servers on the embedded store and on etcd: `bun run bench store --servers [--members
 * 1,3] [--json]`. Requires dist/wherry.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { NodeUnderTest } from "../../test/e2e/support/node_under_test.ts";
import { type Measurement, print } from "../stats.ts";
import { createCredentials, startEtcd } from "./cluster.ts";
import { type EndpointOptions, grpcTarget } from "./grpc_target.ts";
import { fillKeys } from "./load.ts";
import { type MemberMemory, memoryOf } from "./member_memory.ts";

const keys = 10_000;
/** A server releases unused memory after a minute of idleness. */
const idleMs = 75_000;
const encoder = new TextEncoder();
const withoutPods = ["--disable", "scheduler,controllers,kubelet,proxy", "--log-level", "error"];

export async function benchServers(counts: readonly number[], json: boolean): Promise<void> {
  for (const count of counts) {
    const embedded = await measureEmbedded(count);
    const external = await measureExternal(count);
    const measurements = (["resident", "anonymous"] as const).flatMap((of): Measurement[] => {
      const megabytes = (name: string, memory: number) => ({ name: `${of}: ${name}`, value: memory / 1e6, unit: "MB" });
      return [
        megabytes("server with the embedded store", embedded[of]),
        megabytes("server on etcd", external.servers[of]),
        megabytes("etcd member", external.etcd[of]),
        {
          ...megabytes("added by the embedded store", embedded[of] - external.servers[of]),
          against: `etcd ${Math.round(external.etcd[of] / 1e6)}`,
        },
      ];
    });
    print(`idle memory, ${count} server${count === 1 ? "" : "s"}, ${keys} keys`, measurements, json);
  }
}

async function measureEmbedded(count: number): Promise<MemberMemory> {
  const etcdPort = await freePort();
  return withServers(count, ["--etcd-port", String(etcdPort)], async (servers) => {
    const [first] = servers;
    const read = (file: string) => readFileSync(join(first?.dataDir ?? "", "pki", "etcd", file), "utf8");
    const tls = { authority: read("ca.crt"), certificate: read("client.crt"), key: read("client.key") };
    await fill({ endpoints: [`https://127.0.0.1:${etcdPort}`], tls });
    return memoryOf(servers.map(({ pid }) => pid));
  });
}

async function measureExternal(
  count: number,
): Promise<{ readonly servers: MemberMemory; readonly etcd: MemberMemory }> {
  const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), "wherry-servers-"));
  try {
    const credentials = await createCredentials(directory);
    const etcd = await startEtcd(count, directory, credentials);
    try {
      const { caFile, certificateFile, keyFile } = credentials;
      const certificates = ["--datastore-certfile", certificateFile, "--datastore-keyfile", keyFile];
      const datastore = ["--datastore-endpoint", etcd.endpoints.join(","), "--datastore-cafile", caFile];
      return await withServers(count, [...datastore, ...certificates], async (servers) => {
        await fill(etcd);
        return { servers: memoryOf(servers.map(({ pid }) => pid)), etcd: memoryOf(etcd.pids) };
      });
    } finally {
      await etcd.end();
    }
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** The first server creates the cluster, with `flags`. The others join it, or share its etcd. */
async function withServers<Result>(
  count: number,
  flags: readonly string[],
  work: (servers: readonly NodeUnderTest[]) => Promise<Result>,
): Promise<Result> {
  const servers: NodeUnderTest[] = [];
  try {
    for (let at = 1; at <= count; at++) {
      const [first] = servers;
      const own = ["--peer-port", String(await freePort()), ...withoutPods];
      const joined =
        first === undefined || flags.includes("--datastore-endpoint")
          ? flags
          : [
              "--server",
              `https://127.0.0.1:${first.port}`,
              "--token",
              (await first.mustWherry(["token", "create"])).trim(),
            ];
      servers.push(await NodeUnderTest.start({ nodeName: `bench-${at}`, flags: [...own, ...joined] }));
    }
    return await work(servers);
  } finally {
    for (const server of servers.reverse()) await server.destroy();
  }
}

/** Writes each key once, then waits until the servers are idle. */
async function fill(endpoints: EndpointOptions): Promise<void> {
  const target = await grpcTarget(endpoints, 1);
  try {
    // The keys are outside /registry, because the servers would decode them as objects there.
    await fillKeys(target, keys, (at) => encoder.encode(`/bench/key-${String(at).padStart(8, "0")}`));
  } finally {
    target.close();
  }
  await Bun.sleep(idleMs);
}
