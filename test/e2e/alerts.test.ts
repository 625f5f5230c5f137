/**
 * Tests alerts with the built executable: a server without a kubelet, plus a webhook, an ntfy server, a mail server and
 * a heartbeat monitor, all on loopback.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { type MailServer, startMailServer } from "../../src/env/real/mail_server.test_support.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { eventually } from "./support/command.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(240_000);

interface ReceivedRequest {
  readonly path: string;
  readonly authorization: string | null;
  readonly body: Readonly<Record<string, unknown>>;
}

const calls: ReceivedRequest[] = [];
const web = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  async fetch(request) {
    const text = await request.text();
    const authorization = request.headers.get("authorization");
    calls.push({ path: new URL(request.url).pathname, authorization, body: text === "" ? {} : JSON.parse(text) });
    return new Response("ok");
  },
});
let mail: MailServer;
let node: NodeUnderTest;
const requestsTo = (path: string) => calls.filter((call) => call.path === path);

beforeAll(async () => {
  const pki = realPki(realClock, realRandom);
  const ca = await pki.createCa("mail-ca", 1);
  const names = { commonName: "mail", ipAddresses: ["127.0.0.1"] };
  const serverCertificate = await pki.issue(ca, { ...names, usages: ["server"], validDays: 1 });
  mail = await startMailServer({ cert: serverCertificate.certificatePem, key: serverCertificate.privateKeyPem }, false);
  const disabled = "kubelet,proxy,dns,ingress,local-storage,load-balancer";
  node = await NodeUnderTest.start({
    flags: ["--disable", disabled, "--peer-port", String(await freePort()), "--kubelet-port", String(await freePort())],
  });
  const settings = {
    name: "harbour",
    to: [
      { webhook: `${web.url}hook`, headers: { authorization: "Bearer of-the-hook" } },
      { ntfy: `${web.url}night`, token: "tk_night" },
      {
        mail: "ops@example.com",
        from: "wherry@example.com",
        server: `smtp://127.0.0.1:${mail.port}`,
        user: "wherry",
        password: "correct horse",
        ca: ca.certificatePem,
      },
    ],
    heartbeat: { url: `${web.url}alive`, every: "30s" },
    for: "5s",
    // The earlier name of minInterval.
    pause: "1s",
    ignore: ["NoBackup"],
  };
  await writeFile(join(node.directory, "alerts.yaml"), JSON.stringify(settings));
});

afterAll(async () => {
  await node?.stop("SIGTERM");
  // With the kubelet and the proxy disabled, the node has no state outside this directory.
  if (node) await rm(node.directory, { recursive: true, force: true });
  mail?.close();
  await web.stop(true);
});

const apply = (file: string) =>
  node.mustWherry([
    "create",
    "secret",
    "generic",
    "wherry-alerts",
    "-n",
    "kube-system",
    `--from-file=alerts.yaml=${file}`,
  ]);

test("a test message reaches every target", async () => {
  expect((await node.wherry(["alerts", "test"])).stderr).toContain("alerts are not configured");
  const out = await node.mustWherry(["alerts", "set", "-f", join(node.directory, "alerts.yaml")]);
  expect(out.match(/^Sent: /gm)).toHaveLength(4);
  expect(out).toContain("Sent: heartbeat to ");
  expect(requestsTo("/hook")[0]).toMatchObject({
    authorization: "Bearer of-the-hook",
    body: { status: "test", cluster: "harbour" },
  });
  // ntfy accepts JSON at its root path.
  expect(requestsTo("/")[0]).toMatchObject({ authorization: "Bearer tk_night", body: { topic: "night" } });
  expect(mail.mails[0]).toMatchObject({
    isEncrypted: true,
    signedInAs: "wherry correct horse",
    to: ["ops@example.com"],
  });
});

test("an outage and its resolution are each sent once to all three targets, and the heartbeat is sent (slow)", async () => {
  await node.mustWherry(["create", "deployment", "shop", "--image=nginx"]);
  await eventually("the outage mail", () => mail.mails.length > 1, 120_000);
  expect(mail.mails[1]?.text).toContain("Subject: harbour: default/shop is down");
  expect(mail.mails[1]?.text).toContain("wherry why deployment/shop -n default");
  await eventually("the other messages", () => requestsTo("/hook").length > 1 && requestsTo("/").length > 1);
  const [, firing] = requestsTo("/hook");
  expect(firing?.body).toMatchObject({
    status: "firing",
    alerts: [{ key: "AppDown default/shop", severity: "high", gravity: "high" }],
  });
  expect(requestsTo("/")[1]?.body).toMatchObject({
    topic: "night",
    priority: 5,
    title: "harbour: default/shop is down",
  });
  expect(await node.mustWherry(["get", "configmap", "wherry-alerts", "-n", "kube-system", "-o", "yaml"])).not.toContain(
    "tk_night",
  );
  await node.mustWherry(["scale", "deployment/shop", "--replicas=0"]);
  const messageCounts = () => [mail.mails.length, requestsTo("/hook").length, requestsTo("/").length];
  await eventually("the resolution messages", () => messageCounts().join() === "3,3,3", 120_000);
  expect(requestsTo("/hook")[2]?.body).toMatchObject({
    status: "resolved",
    title: "harbour: resolved: default/shop is down",
  });
  expect(requestsTo("/alive").length).toBeGreaterThanOrEqual(2);
  // No message was sent twice.
  expect(messageCounts()).toEqual([3, 3, 3]);
});

test("invalid settings are reported by wherry status and in an event", async () => {
  const wrong = join(node.directory, "wrong.yaml");
  await writeFile(wrong, "to: [{ntfy: https://ntfy.example}]");
  await node.mustWherry(["delete", "secret", "wherry-alerts", "-n", "kube-system"]);
  await apply(wrong);
  const message = "to[0].ntfy: must end with the topic";
  await eventually("the status", async () => (await node.wherry(["status"])).stdout.includes(message), 60_000);
  expect(await node.mustWherry(["events", "-n", "kube-system", "--types=Warning"])).toContain(message);
});
