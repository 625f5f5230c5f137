/** Starts one to three Wherry or etcd members on this host, with TLS. Each has its own process and directory. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { Child } from "../child.ts";
import { type EndpointOptions, grpcTarget } from "./grpc_target.ts";
import { MemberSlotJson } from "./member_setup.ts";

export interface BenchCluster extends EndpointOptions {
  readonly name: "wherry" | "etcd";
  readonly pids: readonly number[];
  readonly directory: string;
  /** Wherry's members, which can also generate load in process. */
  readonly members: readonly Child[];
  end(): Promise<void>;
}

/** A CA and a certificate for servers and clients on the loopback address, as PEM text and as files. */
export interface Credentials {
  readonly authority: string;
  readonly certificate: string;
  readonly key: string;
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
}

const pki = realPki(realClock, realRandom);
const ignoreResponse = () => ({});

export async function createCredentials(directory: string): Promise<Credentials> {
  const authority = await pki.createCa("bench", 1);
  const { certificatePem, privateKeyPem } = await pki.issue(authority, {
    commonName: "bench",
    dnsNames: ["localhost"],
    ipAddresses: ["127.0.0.1"],
    usages: ["server", "client"],
    validDays: 1,
  });
  const write = (name: string, text: string) => {
    const path = join(directory, name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  };
  return {
    authority: authority.certificatePem,
    certificate: certificatePem,
    key: privateKeyPem,
    caFile: write("authority.pem", authority.certificatePem),
    certificateFile: write("bench.pem", certificatePem),
    keyFile: write("bench-key.pem", privateKeyPem),
  };
}

/** Bundles the member like `wherry` itself. Otherwise, the memory results would include the transpiler. */
async function buildMember(outdir: string): Promise<string> {
  const entry = join(import.meta.dirname, "member.ts");
  const { outputs } = await Bun.build({ entrypoints: [entry], outdir, target: "bun", minify: true });
  const [built] = outputs;
  if (built === undefined) throw new Error(`Cannot build ${entry}`);
  return built.path;
}

/** The first member creates the cluster. The others join as learners and are promoted to voters. */
export async function startWherry(count: number, directory: string, credentials: Credentials): Promise<BenchCluster> {
  const { authority, certificate, key } = credentials;
  const program = await buildMember(directory);
  const members: Child[] = [];
  const endpoints: string[] = [];
  const end = async () => {
    await Promise.all(members.map((member) => member.end()));
  };
  try {
    for (let at = 1; at <= count; at++) {
      const name = `wherry-${at}`;
      const identity = await pki.createPeerIdentity(name);
      const [peerPort, port] = [await freePort(), await freePort()];
      const slot = await members[0]?.request(
        { type: "admit", name, publicKey: identity.publicKeySha256, peerPort },
        MemberSlotJson.parse,
      );
      const member = new Child(name, program, {
        name,
        directory: join(directory, name),
        identity,
        peerPort,
        slot,
        etcdApi: { port, tls: { certificate, key, clientCa: authority } },
      });
      members.push(member);
      await member.request({ type: "ready" }, ignoreResponse);
      if (slot !== undefined)
        await eventually(`${name} to be a voter`, () => member.request({ type: "promote" }, ignoreResponse));
      endpoints.push(`https://127.0.0.1:${port}`);
    }
  } catch (error) {
    await end();
    throw error;
  }
  const pids = members.map(({ pid }) => pid);
  return { name: "wherry", endpoints, tls: { authority, certificate, key }, pids, directory, members, end };
}

/**
 * Starts etcd with its defaults, except for TLS and a larger quota. The benchmark compacts old revisions between loads,
 * as a Kubernetes API server does every five minutes, but compaction does not shrink etcd's database.
 */
export async function startEtcd(count: number, directory: string, credentials: Credentials): Promise<BenchCluster> {
  const { authority, certificate, key, caFile, certificateFile, keyFile } = credentials;
  const memberUrls = await Promise.all(
    Array.from({ length: count }, async (_, at) => ({
      name: `etcd-${at + 1}`,
      client: `https://127.0.0.1:${await freePort()}`,
      peer: `https://127.0.0.1:${await freePort()}`,
    })),
  );
  const cluster = memberUrls.map(({ name, peer }) => `${name}=${peer}`).join(",");
  let log = "";
  const processes: ChildProcess[] = memberUrls.map(({ name, client, peer }) => {
    mkdirSync(join(directory, name), { mode: 0o700 });
    const flags = {
      name,
      "data-dir": join(directory, name),
      "listen-client-urls": client,
      "advertise-client-urls": client,
      "listen-peer-urls": peer,
      "initial-advertise-peer-urls": peer,
      "initial-cluster": cluster,
      "initial-cluster-state": "new",
      "quota-backend-bytes": String(8 * 2 ** 30),
      "trusted-ca-file": caFile,
      "cert-file": certificateFile,
      "key-file": keyFile,
      "client-cert-auth": "true",
      "peer-trusted-ca-file": caFile,
      "peer-cert-file": certificateFile,
      "peer-key-file": keyFile,
      "peer-client-cert-auth": "true",
      logger: "zap",
      "log-level": "error",
    };
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    const child = spawn("etcd", args, { stdio: ["ignore", "ignore", "pipe"] });
    child.on("error", (error) => {
      log += error.message;
    });
    child.stderr.on("data", (chunk: Buffer) => {
      log = (log + chunk.toString()).slice(-4000);
    });
    return child;
  });
  const end = async () => {
    await Promise.all(
      processes.map(async (child) => {
        if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
        const exited = new Promise((resolve) => child.once("exit", resolve));
        child.kill("SIGTERM");
        await exited;
      }),
    );
  };
  const endpoints = memberUrls.map(({ client }) => client);
  const tls = { authority, certificate, key };
  const pids = processes.map(({ pid }) => pid ?? 0);
  try {
    await eventually("etcd to respond", async () => (await grpcTarget({ endpoints, tls }, count)).close());
  } catch (error) {
    await end();
    throw new Error(`etcd is not responding: ${log}`, { cause: error });
  }
  return { name: "etcd", endpoints, tls, pids, directory, members: [], end };
}

async function eventually(what: string, attempt: () => Promise<unknown>): Promise<void> {
  const deadline = performance.now() + 30_000;
  while (true) {
    try {
      await attempt();
      return;
    } catch (error) {
      if (performance.now() > deadline) throw new Error(`Timed out after 30 s waiting for ${what}`, { cause: error });
      await Bun.sleep(100);
    }
  }
}
