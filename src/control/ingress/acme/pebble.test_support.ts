import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realHttpClient } from "../../../env/real/http/client.ts";
import { type CertificateCluster, pki } from "../certificates.test_support.ts";

export const binaryDir = process.env.PEBBLE_DIR ?? "";

async function listen(server = createServer()): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return (server.address() as AddressInfo).port;
}

export async function freeAddress(): Promise<string> {
  const server = createServer();
  const port = await listen(server);
  server.close();
  return `127.0.0.1:${port}`;
}

/** Without `dnsServerAddress`, every host resolves to loopback. */
export async function startPebble(cluster: CertificateCluster, config: object = {}, dnsServerAddress?: string) {
  const directory = mkdtempSync(join(tmpdir(), "wherry-pebble-"));
  const challengeServer = createServer(({ headers, url = "" }, response) =>
    response.end(cluster.responseTo(headers.host?.split(":")[0] ?? "", url)),
  );
  const listenAddress = await freeAddress();
  const managementListenAddress = await freeAddress();
  const dnsAddress = dnsServerAddress ?? (await freeAddress());
  const ca = await pki.createCa("Pebble HTTPS", 1);
  const serverPair = await pki.issue(ca, {
    commonName: "pebble",
    ipAddresses: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  const writeTempFile = (name: string, text: string) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const pebbleConfig = {
    listenAddress,
    managementListenAddress,
    certificate: writeTempFile("tls.crt", serverPair.certificatePem),
    privateKey: writeTempFile("tls.key", serverPair.privateKeyPem),
    httpPort: await listen(challengeServer),
    retryAfter: { authz: 1, order: 1 },
    domainBlocklist: ["blocked.example.com"],
    ...config,
  };
  const disabledServerFlags = ["-http01", "-https01", "-tlsalpn01", "-doh", "-defaultIPv6"].map((flag) => `${flag}=`);
  const dnsServer =
    dnsServerAddress !== undefined
      ? undefined
      : spawn(join(binaryDir, "pebble-challtestsrv"), [
          ...disabledServerFlags,
          "-dnsserver",
          dnsAddress,
          "-management",
          await freeAddress(),
        ]);
  const flags = [
    "-strict",
    "-config",
    writeTempFile("config.json", JSON.stringify({ pebble: pebbleConfig })),
    "-dnsserver",
    dnsAddress,
  ];
  const server = spawn(join(binaryDir, "pebble"), flags, {
    env: { PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "20" },
  });
  let log = "";
  server.stdout.on("data", (chunk) => {
    log += chunk;
  });
  await cluster.waitUntil(() => log.includes("ACME directory available"));
  return {
    settings: { directoryUrl: `https://${listenAddress}/dir`, caPem: async () => ca.certificatePem },
    log: () => log,
    postToManagementApi: (path: string, body: object) =>
      realHttpClient.fetch(`https://${managementListenAddress}${path}`, {
        method: "POST",
        body: JSON.stringify(body),
        tls: { caPem: ca.certificatePem },
      }),
    [Symbol.dispose]() {
      for (const child of [server, dnsServer]) child?.kill();
      challengeServer.close();
      rmSync(directory, { recursive: true });
    },
  };
}
