import { afterEach, beforeEach, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../../env/real/real.test_support.ts";

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "wherry-up-"));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

/** Starts a node without a kubelet or a proxy. Such a node changes nothing outside its data directory. */
function start(port: number, ...extraFlags: string[]) {
  const main = join(import.meta.dir, "../../main.ts");
  const flags = ["--data-dir", directory, "--https-listen-port", String(port), "--bind-address", "127.0.0.1"];
  const command = [process.execPath, main, "up", ...flags, "--node-ip", "192.0.2.7", "--log-level", "debug"];
  return Bun.spawn([...command, "--disable", "kubelet,proxy", ...extraFlags], {
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
}

const canUnshare = Bun.spawnSync(["unshare", "-n", "-u", "true"]).success;

test.skipIf(!canUnshare)(
  "a server starts without an IP address, follows address changes, and converts its hostname to a valid node name",
  async () => {
    const main = join(import.meta.dir, "../../main.ts");
    const command = [process.execPath, main, "up", "--data-dir", directory, "--disable", "kubelet,proxy"];
    const unshareCommand = [
      "unshare",
      "-n",
      "-u",
      "sh",
      "-c",
      'echo my_server >/proc/sys/kernel/hostname; exec "$@"',
      "sh",
    ];
    const nodeProcess = Bun.spawn([...unshareCommand, ...command], { stdin: "ignore", stdout: "pipe", stderr: "pipe" });
    const runInNamespace = (...command: string[]) => {
      const result = Bun.spawnSync(["nsenter", "-t", String(nodeProcess.pid), "-n", ...command]);
      return result.success ? result.stdout.toString() : result.stderr.toString();
    };
    try {
      const out = nodeProcess.stdout.getReader();
      const readLine = async () => new TextDecoder().decode((await out.read()).value);
      expect(await readLine()).toBe("ready https://192.0.0.8:6443 node=my-server\n");

      const createLinksScript =
        "ip link set lo up; ip link add uplink type veth peer name far; ip link set far up; ip link set uplink up";
      expect(runInNamespace("sh", "-c", `${createLinksScript}; ip addr add 192.0.2.9/24 dev uplink`)).toBe("");
      expect(await readLine()).toBe("ready https://192.0.2.9:6443 node=my-server\n");

      expect(runInNamespace("sh", "-c", "ip addr flush dev uplink; ip addr add 192.0.2.91/24 dev uplink")).toBe("");
      expect(await readLine()).toBe("ready https://192.0.2.91:6443 node=my-server\n");
      const certificate = new X509Certificate(await readFile(join(directory, "pki/apiserver.crt")));
      expect(certificate.subjectAltName).toContain("192.0.2.91");
      const kubeconfig = join(directory, "kubeconfig.yaml");
      const getEndpointsCommand = [
        process.execPath,
        main,
        "--kubeconfig",
        kubeconfig,
        "get",
        "endpoints",
        "kubernetes",
        "--no-headers",
      ];
      let endpoints = "";
      while (!endpoints.includes(" 192.0.2.91:6443 ")) endpoints = runInNamespace(...getEndpointsCommand);
    } finally {
      nodeProcess.kill("SIGTERM");
    }
    expect(await nodeProcess.exited).toBe(0);
  },
);

async function firstLine(node: ReturnType<typeof start>): Promise<string> {
  const { value } = await node.stdout.getReader().read();
  return new TextDecoder().decode(value);
}

async function versionStatus(port: number): Promise<number> {
  const tls = { ca: await readFile(join(directory, "pki/ca.crt"), "utf8") };
  return (await fetch(`https://127.0.0.1:${port}/version`, { tls })).status;
}

test("a node survives a closed log pipe, and exits with 0 on SIGTERM", async () => {
  const port = await freePort();
  const node = start(port);
  const out = node.stdout.getReader();
  const { value } = await out.read();
  expect(new TextDecoder().decode(value)).toStartWith("ready https://192.0.2.7:");
  await node.stderr.cancel();
  // Each request writes a log line to the closed pipe.
  for (let request = 0; request < 5; request++) expect(await versionStatus(port)).toBe(200);
  node.kill("SIGTERM");
  expect(await node.exited).toBe(0);
});

test("a port conflict fails the start with an error that names the port, and leaves the data directory unlocked", async () => {
  const port = await freePort();
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(port, "127.0.0.1", resolve));
  const node = start(port);
  const text = await new Response(node.stderr).text();
  expect(await node.exited).toBe(1);
  expect(text).toContain(`error: Cannot listen on 127.0.0.1:${port}: `);
  await new Promise((resolve) => other.close(resolve));
  const restarted = start(port);
  const { value } = await restarted.stdout.getReader().read();
  expect(new TextDecoder().decode(value)).toStartWith("ready ");
  restarted.kill("SIGTERM");
  expect(await restarted.exited).toBe(0);
});

test("a corrupt store fails the start, and --recover snapshot serves the intact part", async () => {
  const port = await freePort();
  const node = start(port);
  await firstLine(node);
  const kubeconfig = await readFile(join(directory, "kubeconfig.yaml"), "utf8");
  const headers = {
    authorization: `Bearer ${/token: "?([^"\s]+)/.exec(kubeconfig)?.[1]}`,
    "content-type": "application/json",
  };
  const tls = { ca: await readFile(join(directory, "pki/ca.crt"), "utf8") };
  const url = `https://127.0.0.1:${port}/api/v1/namespaces/default/configmaps`;
  for (const name of ["first", "second", "third"]) {
    const body = JSON.stringify({ metadata: { name }, data: { mark: `the mark of the ${name}` } });
    expect((await fetch(url, { method: "POST", headers, body, tls })).status).toBe(201);
  }
  node.kill("SIGTERM");
  expect(await node.exited).toBe(0);
  const walPath = join(directory, "store/wal/000000000001.wal");
  const bytes = await readFile(walPath);
  const offset = bytes.indexOf("the mark of the second");
  expect(offset).toBeGreaterThan(0);
  bytes[offset] = 0;
  await writeFile(walPath, bytes);

  const failed = start(port);
  const text = await new Response(failed.stderr).text();
  expect(await failed.exited).toBe(1);
  const error = text.split("\n").find((line) => line.startsWith("error: "));
  expect(error).toMatch(/wal\/000000000001\.wal is damaged at byte \d+: .*--recover snapshot/);

  const recovered = start(port, "--recover", "snapshot");
  await firstLine(recovered);
  const statusOfGet = (name: string) => fetch(`${url}/${name}`, { headers, tls }).then(({ status }) => status);
  expect([await statusOfGet("first"), await statusOfGet("second"), await statusOfGet("third")]).toEqual([
    200, 404, 404,
  ]);
  recovered.kill("SIGTERM");
  const stderr = await new Response(recovered.stderr).text();
  expect(await recovered.exited).toBe(0);
  const logLine = stderr.split("\n").find((line) => line.includes("rebuilt the store from its intact data"));
  expect(logLine).toMatch(/damaged=\S+store\.damaged-1 .*lost="?entries \d+ to \d+/);
});
