import { expect, test } from "bun:test";
import { createServer as createHttpServer } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { createServer } from "node:net";
import { type HttpClient, joinHeaderValues } from "../../http.ts";
import { describeError } from "../../log.ts";
import { realClock } from "../clock.ts";
import { realPki } from "../pki/pki.ts";
import { realRandom } from "../random.ts";
import { clusterHttpClient, realHttpClient } from "./client.ts";

/** Returns a port that was just released, so that no process listens on it. */
async function closedPort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  await new Promise((resolve) => server.close(resolve));
  if (address === null || typeof address === "string") throw new Error("the server has no port");
  return address.port;
}

test("a connection failure reports the address, the cause and the error code", async () => {
  const port = await closedPort();
  const error = await realHttpClient.fetch(`https://127.0.0.1:${port}/readyz`).catch((cause: unknown) => cause);
  expect(describeError(error)).toBe(`dial tcp 127.0.0.1:${port}: connect: connection refused`);
  expect(error).toMatchObject({ code: "ECONNREFUSED" });
});

test("the CLI uses HTTP_PROXY except for loopback addresses, and servers use it only for requests outside the cluster", async () => {
  const serveText = async (text: string) => {
    const server = createHttpServer((_, response) => void response.end(text));
    await new Promise<void>((resolve) => server.listen(0, "0.0.0.0", resolve));
    const address = server.address();
    return { server, port: typeof address === "object" && address !== null ? address.port : 0 };
  };
  const proxy = await serveText("by the proxy");
  const target = await serveText("directly");
  const before = process.env.HTTP_PROXY;
  process.env.HTTP_PROXY = `127.0.0.1:${proxy.port}`;
  try {
    const get = async (client: HttpClient, host: string, isExternal?: boolean) =>
      (await client.fetch(`http://${host}:${target.port}/`, { isExternal })).text();
    // This address connects to the local host, but is not a loopback address.
    const nonLoopbackHost = "0.0.0.0";
    expect(await get(realHttpClient, nonLoopbackHost)).toBe("by the proxy");
    expect(await get(realHttpClient, "127.0.0.1")).toBe("directly");
    expect(await get(clusterHttpClient(), nonLoopbackHost)).toBe("directly");
    expect(await get(clusterHttpClient(), nonLoopbackHost, true)).toBe("by the proxy");
  } finally {
    if (before === undefined) delete process.env.HTTP_PROXY;
    else process.env.HTTP_PROXY = before;
    for (const { server } of [proxy, target]) server.close();
  }
});

test("a server is trusted if caPem holds either the issuing CA or the server's certificate", async () => {
  const pki = realPki(realClock, realRandom);
  const ca = await pki.createCa("hooks-ca", 1);
  const issue = (dnsNames: readonly string[]) =>
    pki.issue(ca, { commonName: "hook", dnsNames: [...dnsNames], usages: ["server"], validDays: 1 });
  const serverCertificate = await issue(["hook.example"]);
  const otherCertificate = await issue(["hook.example"]);
  const server = createHttpsServer(
    { cert: serverCertificate.certificatePem, key: serverCertificate.privateKeyPem },
    (_, response) => response.end(),
  );
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  const port = typeof address === "object" && address !== null ? address.port : 0;
  try {
    // Test both transports: a request with repeated headers uses undici, and any other request uses fetch.
    for (const headers of [new Headers(), new Headers({ "impersonate-group": joinHeaderValues(["a", "b"]) })]) {
      const get = (caPem: string, serverName = "hook.example") =>
        realHttpClient.fetch(`https://127.0.0.1:${port}/`, { headers, tls: { caPem, serverName } });
      expect((await get(ca.certificatePem)).status).toBe(200);
      expect((await get(serverCertificate.certificatePem)).status).toBe(200);
      await expect(get(otherCertificate.certificatePem)).rejects.toThrow();
      await expect(get(serverCertificate.certificatePem, "other.example")).rejects.toThrow();
    }
  } finally {
    server.close();
  }
});
