/**
 * kube-apiserver with etcd, as the baseline of the API benchmark. Both binaries must be in the directory named by
 * KUBERNETES_BIN, or on the PATH.
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { ServerProcesses } from "../server_processes.ts";

export interface ServerUnderLoad {
  readonly port: number;
  readonly ca: string;
  readonly token: string;
  /** Every process of the server. */
  readonly pids: readonly number[];
  stop(): void;
}

function find(program: string): string | undefined {
  const directories = [process.env.KUBERNETES_BIN ?? "", ...(process.env.PATH ?? "").split(":")];
  return directories
    .map((directory) => join(directory, program))
    .find((path) => path.startsWith("/") && existsSync(path));
}

/** Returns undefined if a binary is missing. */
export async function startKubernetes(): Promise<ServerUnderLoad | undefined> {
  const [apiServer, etcd] = [find("kube-apiserver"), find("etcd")];
  if (apiServer === undefined || etcd === undefined) return undefined;
  const servers = new ServerProcesses("wherry-bench-kubernetes-");
  const file = (name: string) => join(servers.directory, name);
  const openssl = (...args: string[]) => execFileSync("openssl", args, { stdio: "pipe" });
  const subject = ["-subj", "/CN=bench", "-addext", "subjectAltName=IP:127.0.0.1"];
  openssl(
    "req",
    "-x509",
    "-newkey",
    "rsa:2048",
    "-nodes",
    "-days",
    "2",
    ...subject,
    "-keyout",
    file("key"),
    "-out",
    file("crt"),
  );
  openssl("genrsa", "-out", file("accounts"), "2048");
  writeFileSync(file("tokens"), "bench-token,bench,1,system:masters\n");
  const [port, clientPort, peerPort] = [await freePort(), await freePort(), await freePort()];
  const store = `http://127.0.0.1:${clientPort}`;
  const peers = `http://127.0.0.1:${peerPort}`;
  servers.start([
    etcd,
    ...["--data-dir", file("etcd"), "--listen-client-urls", store, "--advertise-client-urls", store],
    ...["--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", `default=${peers}`],
  ]);
  servers.start([
    apiServer,
    ...["--etcd-servers", store, "--secure-port", String(port), "--bind-address", "127.0.0.1"],
    ...["--tls-cert-file", file("crt"), "--tls-private-key-file", file("key"), "--token-auth-file", file("tokens")],
    ...["--service-account-issuer", "https://bench", "--service-account-key-file", file("accounts")],
    ...["--service-account-signing-key-file", file("accounts"), "--service-cluster-ip-range", "10.43.0.0/16"],
    ...["--authorization-mode", "RBAC", "--disable-admission-plugins", "ServiceAccount"],
  ]);
  const stop = () => servers.kill();
  const ca = readFileSync(file("crt"), "utf8");
  const headers = { authorization: "Bearer bench-token" };
  for (const deadline = performance.now() + 60_000; ; await new Promise((resolve) => setTimeout(resolve, 100))) {
    const ready = await fetch(`https://127.0.0.1:${port}/readyz`, { headers, tls: { ca } }).catch(() => undefined);
    if (ready?.ok) break;
    if (performance.now() < deadline) continue;
    stop();
    throw new Error("kube-apiserver did not become ready within a minute");
  }
  return { port, ca, token: "bench-token", pids: servers.pids, stop };
}
