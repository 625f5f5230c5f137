/**
 * Tests exec and port-forward over SPDY/3.1, which kubectl 1.30 and older client-go versions use. kubectl connects to
 * the real API listener, and an in-memory process replaces the container.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { Exec, KubeConfig, PortForward } from "@kubernetes/client-node";
import { type Release, stockTool, testedReleases } from "../../scripts/stock_kubectl.ts";
import { kubeconfigYaml } from "../../src/api/credentials.ts";
import { pod, testServer, token } from "../../src/api/http/http.test_support.ts";
import { EchoProcess } from "../../src/api/http/streams/echo_process.test_support.ts";
import { silentLog } from "../../src/api/registry/cluster.test_support.ts";
import type { HttpListener } from "../../src/env/http.ts";
import { realClock } from "../../src/env/real/clock.ts";
import { realHttpServer } from "../../src/env/real/http/server.ts";
import { realDialer } from "../../src/env/real/net/pod_dialer.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { badRequest } from "../../src/kinds/meta/status_error.ts";

setDefaultTimeout(120_000);

const directory = mkdtempSync(join(tmpdir(), "wherry-old-streams-"));
const kubeconfig = join(directory, "kubeconfig.yaml");
const pagePort = () => {
  const address = page.address();
  return typeof address === "object" && address !== null ? address.port : 0;
};
const page = createServer((_request, response) => response.end("from the pod"));
let listening: HttpListener;

beforeAll(async () => {
  await new Promise<void>((resolve) => page.listen(0, "127.0.0.1", resolve));
  const unused = () => Promise.reject(new Error("not used here"));
  const { handler, core } = testServer({
    kubelets: () => ({
      logs: unused,
      attach: unused,
      serve: unused,
      exec: async ({ command }) => {
        if (command[0] === "missing") throw badRequest('exec: "missing": executable file not found in $PATH');
        return new EchoProcess(command[0] === "fails" ? 3 : 0);
      },
      portForward: (_pod, port) => realDialer.connect("127.0.0.1", port, new AbortController().signal),
    }),
  });
  core.respond = () => ({ code: 200, object: pod("web"), warnings: [] });
  const pki = realPki(realClock, realRandom);
  const ca = await pki.createCa("old-streams", 1);
  const serverCertificate = await pki.issue(ca, {
    commonName: "a",
    ipAddresses: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  const tls = { ...serverCertificate, clientCaPem: ca.certificatePem };
  listening = await realHttpServer(silentLog).listen({ address: "127.0.0.1", port: 0, tls }, handler);
  const server = `https://127.0.0.1:${listening.port}`;
  writeFileSync(kubeconfig, kubeconfigYaml({ server, caPem: ca.certificatePem, token }));
});

afterAll(async () => {
  await listening.close(0);
  page.close();
  rmSync(directory, { recursive: true, force: true });
});

/** Disables WebSockets. kubectl 1.30 always uses SPDY for port-forward. */
const environment = {
  ...process.env,
  HOME: directory,
  KUBECONFIG: kubeconfig,
  KUBECTL_REMOTE_COMMAND_WEBSOCKETS: "false",
  KUBECTL_PORT_FORWARD_WEBSOCKETS: "false",
};

async function kubectl(release: Release, args: readonly string[], input = "") {
  const child = spawn(stockTool("kubectl", release), args, { env: environment });
  const [out, errors]: [string[], string[]] = [[], []];
  child.stdout.on("data", (chunk: Buffer) => out.push(chunk.toString()));
  child.stderr.on("data", (chunk: Buffer) => errors.push(chunk.toString()));
  child.stdin.end(input);
  const code = await new Promise<number | null>((resolve) => child.once("close", resolve));
  return { code, stdout: out.join(""), stderr: errors.join("") };
}

for (const release of testedReleases()) {
  test(`${release}: exec forwards stdin until EOF, stdout, stderr and the exit code`, async () => {
    expect(await kubectl(release, ["exec", "-i", "web", "--", "cat"], "hello")).toEqual({
      code: 0,
      stdout: "hello",
      stderr: "HELLO",
    });
    const failed = await kubectl(release, ["exec", "-i", "web", "--", "fails"], "x");
    expect([failed.code, failed.stdout]).toEqual([3, "x"]);
    expect(failed.stderr).toContain("command terminated with exit code 3");
    const missing = await kubectl(release, ["exec", "web", "--", "missing"]);
    expect(missing.code).toBe(1);
    expect(missing.stderr).toContain("executable file not found");
  });

  test(`${release}: port-forward forwards consecutive connections`, async () => {
    const child = spawn(stockTool("kubectl", release), ["port-forward", "pod/web", `:${pagePort()}`], {
      env: environment,
    });
    try {
      const local = await new Promise<string>((resolve, reject) => {
        let text = "";
        const onData = (chunk: Buffer) => {
          text += chunk.toString();
          const [, found] = /Forwarding from 127\.0\.0\.1:(\d+)/.exec(text) ?? [];
          if (found !== undefined) resolve(found);
        };
        child.stdout.on("data", onData);
        child.stderr.on("data", onData);
        child.once("close", () => reject(new Error(`port-forward ended: ${text}`)));
      });
      for (let time = 0; time < 3; time++)
        expect(await (await fetch(`http://127.0.0.1:${local}/`)).text()).toBe("from the pod");
    } finally {
      child.kill();
    }
  });
}

test("@kubernetes/client-node forwards a port and executes a command", async () => {
  const config = new KubeConfig();
  config.loadFromFile(kubeconfig);
  const [input, output, errors] = [new PassThrough(), new PassThrough(), new PassThrough()];
  await new PortForward(config).portForward("default", "web", [pagePort()], output, errors, input);
  input.write("GET / HTTP/1.1\r\nhost: web\r\nconnection: close\r\n\r\n");
  let response = "";
  for await (const chunk of output) {
    response += String(chunk);
    if (response.includes("from the pod")) break;
  }
  expect(response).toStartWith("HTTP/1.1 200");

  const out = new PassThrough();
  const firstOutput = new Promise<string>((resolve) => out.once("data", (chunk: Buffer) => resolve(String(chunk))));
  const status = await new Promise<string | undefined>((resolve, reject) => {
    const stdin = Readable.from(["ahoy"]);
    const command = ["cat"];
    new Exec(config)
      .exec("default", "web", "main", command, out, new PassThrough(), stdin, false, (end) => resolve(end.status))
      .catch(reject);
  });
  expect([await firstOutput, status]).toEqual(["ahoy", "Success"]);
});
