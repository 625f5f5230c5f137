import { expect, test } from "bun:test";
import { type AddressInfo, createServer } from "node:net";
import { realClock } from "./clock.ts";
import { startMailServer } from "./mail_server.test_support.ts";
import { realMailer } from "./mailer.ts";
import { realPki } from "./pki/pki.ts";
import { realRandom } from "./random.ts";

const pki = realPki(realClock, realRandom);
const mail = {
  from: "wherry@example.com",
  to: ["ops@example.com", "night@example.com"],
  subject: "harbour: the node n2 is not ready",
  text: "What to do: wherry why node/n2",
  user: "wherry",
  password: "correct horse",
  requireTls: true,
  timeoutMs: 10_000,
};

async function issueServerCertificate() {
  const ca = await pki.createCa("mail-ca", 1);
  const names = { commonName: "mail", dnsNames: ["localhost"], ipAddresses: ["127.0.0.1"] };
  const { certificatePem: cert, privateKeyPem: key } = await pki.issue(ca, {
    ...names,
    usages: ["server"],
    validDays: 1,
  });
  return { cert, key, caPem: ca.certificatePem };
}

for (const [scheme, usesImplicitTls] of [
  ["smtp", false],
  ["smtps", true],
] as const)
  test(`mail is sent over ${scheme} with TLS and authentication, but not to an untrusted server`, async () => {
    const { caPem, ...serverIdentity } = await issueServerCertificate();
    const server = await startMailServer(serverIdentity, usesImplicitTls);
    try {
      const url = `${scheme}://127.0.0.1:${server.port}`;
      await expect(realMailer.send({ ...mail, server: url })).rejects.toThrow("127.0.0.1");
      expect(server.mails).toEqual([]);
      await realMailer.send({ ...mail, server: url, caPem });
      expect(server.mails).toHaveLength(1);
      const [{ text, ...rest } = { text: "" }] = server.mails;
      expect(rest).toEqual({ from: mail.from, to: mail.to, isEncrypted: true, signedInAs: "wherry correct horse" });
      expect(text).toContain("Subject: harbour: the node n2 is not ready\n");
      expect(text).toContain(mail.text);
    } finally {
      server.close();
    }
  });

test("a server that sends slowly is disconnected at the deadline", async () => {
  const closed = Promise.withResolvers<void>();
  const server = createServer((socket) => {
    const timer = setInterval(() => socket.write("250-wait\r\n"), 20);
    socket
      .on("error", () => undefined)
      .resume()
      .write("220 ready\r\n");
    socket.once("close", () => {
      clearInterval(timer);
      closed.resolve();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    const url = `smtp://127.0.0.1:${(server.address() as AddressInfo).port}`;
    await expect(realMailer.send({ ...mail, server: url, timeoutMs: 300 })).rejects.toThrow(
      "127.0.0.1: timed out after 0.3 s",
    );
    await closed.promise;
  } finally {
    server.close();
  }
});
