/**
 * Tests the DNS challenge with Pebble, lego and Knot DNS (RFC 2136 with TSIG). Skipped unless PEBBLE_DIR is set. On
 * Debian, run `apt install pebble lego knot`, and set it to /usr/bin. LEGO can name another build of lego.
 */
import { expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../../../env/real/clock.ts";
import { findProgram } from "../../../../env/real/host/find_program.ts";
import { CertificateCluster, certificateFor, pki } from "../../certificates.test_support.ts";
import { secretText } from "../../secret_data.ts";
import { binaryDir, freeAddress, startPebble } from "../pebble.test_support.ts";
import { realLego } from "./lego.ts";

const legoProgram = process.env.LEGO ?? findProgram("lego");
const knotd = findProgram("knotd") ?? "";
const rightKey = Buffer.alloc(32, 1).toString("base64");
const wrongKey = Buffer.alloc(32, 2).toString("base64");

async function startKnot(cluster: CertificateCluster) {
  const directory = mkdtempSync(join(tmpdir(), "wherry-knot-"));
  const address = await freeAddress();
  writeFileSync(join(directory, "zone"), "$TTL 1\n@ SOA ns admin 1 60 60 60 1\n@ NS ns\nns A 127.0.0.1\n");
  writeFileSync(
    join(directory, "knot.conf"),
    `server:\n  listen: ${address.replace(":", "@")}\n  rundir: ${directory}
log:\n  - target: stdout\n    any: info
database:\n  storage: ${directory}
key:\n  - id: wherry\n    algorithm: hmac-sha256\n    secret: ${rightKey}
acl:\n  - id: update\n    key: wherry\n    action: update
zone:\n  - domain: example.test\n    file: ${directory}/zone\n    acl: update\n`,
  );
  const server = spawn(knotd, ["-c", join(directory, "knot.conf")]);
  let log = "";
  server.stdout.on("data", (chunk) => {
    log += chunk;
  });
  await cluster.waitUntil(() => log.includes("] loaded") && log.includes("server started"));
  return {
    address,
    async [Symbol.asyncDispose]() {
      server.kill("SIGKILL");
      await once(server, "close");
      rmSync(directory, { recursive: true });
    },
  };
}

test.skipIf(binaryDir === "" || legoProgram === undefined || knotd === "")(
  "a wildcard survives a wrong key, and is then issued and renewed (needs Pebble in PEBBLE_DIR, lego and Knot)",
  async () => {
    using cluster = new CertificateCluster();
    await using knot = await startKnot(cluster);
    const hmacKey = Buffer.alloc(48, 0xfb).toString("base64url");
    const eab = { externalAccountBindingRequired: true, externalAccountMACKeys: { "kid-1": hmacKey } };
    using pebble = await startPebble(cluster, eab, knot.address);
    const setKey = (key: string) =>
      cluster.setDnsZone("example.test", {
        provider: "rfc2136",
        credentials: {
          RFC2136_NAMESERVER: knot.address,
          RFC2136_TSIG_ALGORITHM: "hmac-sha256.",
          RFC2136_TSIG_KEY: "wherry",
          RFC2136_TSIG_SECRET: key,
          RFC2136_POLLING_INTERVAL: "1",
        },
        resolvers: [knot.address],
        // lego would ask the zone's name server on port 53.
        propagationCheck: false,
      });
    const settings = {
      ...pebble.settings,
      externalAccount: { keyId: "kid-1", hmacKey },
      lego: realLego(pki, () => legoProgram),
    };
    const hosts = ["*.example.test", "example.test", "plain.example.test"];
    const old = await certificateFor(hosts, 61);
    await setKey(wrongKey);
    await cluster.addNode();
    await cluster.addSecret("web", old, { labels: { "wherry.io/tls": "auto" } });
    await cluster.addIngress("web", hosts);
    cluster.startController(settings);
    expect(await cluster.waitForEvent("web CertificateFailed")).toContain("Check the zone's credentials");
    expect(await cluster.waitForEvent("wherry-dns-zones")).toMatch(/DNS update failed/);
    expect(cluster.events.join()).not.toContain(wrongKey);
    expect(secretText(cluster.secret("web"), "tls.crt")).toBe(old.certificatePem);

    await setKey(rightKey);
    const issued = await cluster.waitForCertificate("web", old.certificatePem);
    expect([...issued.names].sort()).toEqual(["*.example.test", "example.test"]);

    const { notBefore, notAfter } = await pki.inspect(issued.pem);
    cluster.startController(settings, { ...realClock, now: () => realClock.now() + (notAfter - notBefore) * 0.7 });
    expect((await cluster.waitForCertificate("web", issued.pem)).names).toContain("*.example.test");
  },
  120_000,
);
