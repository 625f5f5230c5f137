/** The real API server with its etcd, as the peer of a bench: `kube-apiserver` and `etcd` on the PATH, or in the folder that KUBERNETES_BIN names. */
import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../../src/env/real/real.test_support.ts";

export interface ServerUnderLoad {
  readonly port: number;
  readonly authority: string;
  readonly token: string;
  /** All that it consists of. */
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

function find(program: string): string | undefined {
  const folders = [process.env.KUBERNETES_BIN ?? "", ...(process.env.PATH ?? "").split(":")];
  return folders.map((folder) => join(folder, program)).find((path) => path.startsWith("/") && existsSync(path));
}

/** undefined: it is not on this machine. */
export async function startKubernetes(): Promise<ServerUnderLoad | undefined> {
  const [apiServer, etcd] = [find("kube-apiserver"), find("etcd")];
  if (apiServer === undefined || etcd === undefined) return undefined;
  const directory = mkdtempSync(join(tmpdir(), "wherry-bench-kubernetes-"));
  const file = (name: string) => join(directory, name);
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
  const start = (program: string, args: readonly string[]) => spawn(program, [...args], { stdio: "ignore" });
  const store = `http://127.0.0.1:${clientPort}`;
  const peers = `http://127.0.0.1:${peerPort}`;
  const processes = [
    start(etcd, [
      ...["--data-dir", file("etcd"), "--listen-client-urls", store, "--advertise-client-urls", store],
      ...["--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", `default=${peers}`],
    ]),
    start(apiServer, [
      ...["--etcd-servers", store, "--secure-port", String(port), "--bind-address", "127.0.0.1"],
      ...["--tls-cert-file", file("crt"), "--tls-private-key-file", file("key"), "--token-auth-file", file("tokens")],
      ...["--service-account-issuer", "https://bench", "--service-account-key-file", file("accounts")],
      ...["--service-account-signing-key-file", file("accounts"), "--service-cluster-ip-range", "10.43.0.0/16"],
      ...["--authorization-mode", "RBAC", "--disable-admission-plugins", "ServiceAccount"],
    ]),
  ];
  const stop = async () => {
    for (const child of [...processes].reverse()) {
      if (child.exitCode !== null) continue;
      const gone = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGTERM");
      await gone;
    }
    rmSync(directory, { recursive: true, force: true });
  };
  const authority = readFileSync(file("crt"), "utf8");
  const headers = { authorization: "Bearer bench-token" };
  for (const deadline = performance.now() + 60_000; ; await new Promise((resolve) => setTimeout(resolve, 100))) {
    const ready = await fetch(`https://127.0.0.1:${port}/readyz`, { headers, tls: { ca: authority } }).catch(
      () => undefined,
    );
    if (ready?.ok) break;
    if (performance.now() < deadline) continue;
    await stop();
    throw new Error("kube-apiserver is not ready within a minute");
  }
  return { port, authority, token: "bench-token", pids: processes.map(({ pid }) => pid ?? 0), stop };
}
