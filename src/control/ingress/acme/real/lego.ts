/** Runs lego against a stand-in ACME server, so that it only publishes a TXT record. See ../DESIGN.md. */
import { spawn } from "node:child_process";
import { createPrivateKey } from "node:crypto";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pki } from "../../../../env/pki.ts";
import { findProgram } from "../../../../env/real/host/find_program.ts";
import { nameserversBehindStub } from "../../../../env/real/net/dns_servers.ts";
import type { DnsChallenge, Lego } from "../dns_challenges.ts";
import { startStandIn } from "./stand_in_ca.ts";

/** Some providers take a quarter of an hour to publish a record. */
const timeoutMs = 30 * 60_000;
const maxOutputLength = 65_536;
const inheritedVariables = /^(PATH|SSL_CERT_(FILE|DIR)|(HTTPS?|NO)_PROXY)$/i;
/** lego requires an address, and names the account's files after it. */
const account = "wherry@localhost";

export const realLego =
  (pki: Pki, find = () => findProgram("lego", ["/usr/local/bin"])): Lego =>
  async (challenge, action) => {
    const program = find();
    if (program === undefined) return "notInstalled";
    const { zone, host, token, signal } = challenge;
    // A wildcard has the same record as its parent.
    const domain = host.replace(/^\*\./, "");
    const standIn = await startStandIn(pki, domain, token, action);
    let directory: string | undefined;
    try {
      directory = await mkdtemp(join(tmpdir(), "wherry-lego-"));
      await writeAccount(directory, standIn.url, challenge);
      await writeFile(join(directory, "ca.crt"), standIn.caPem);
      const env = {
        ...Object.fromEntries(Object.entries(process.env).filter(([name]) => inheritedVariables.test(name))),
        ...zone.credentials,
        HOME: directory,
        LEGO_CA_CERTIFICATES: join(directory, "ca.crt"),
      };
      const options = { cwd: directory, env, signal };
      const isVersion5 = (await outputOf(program, ["run", "--help"], options)).includes("--dns.resolvers");
      const noCheckFlags = isVersion5
        ? ["--dns.propagation.disable-ans", "--dns.propagation.disable-rns"]
        : ["--dns.disable-cp"];
      const behindStub = nameserversBehindStub(domain).map((ip) => (ip.includes(":") ? `[${ip}]:53` : `${ip}:53`));
      const resolvers = zone.resolvers.length > 0 ? zone.resolvers : behindStub;
      const flags = [
        ...[`--server=${standIn.url}/directory`, `--path=${directory}`, `--email=${account}`, "--accept-tos"],
        ...[`--domains=${domain}`, `--dns=${zone.provider}`],
        ...resolvers.map((resolver) => `--dns.resolvers=${resolver}`),
        ...(zone.propagationCheck ? [] : noCheckFlags),
      ];
      // lego always fails in the end, because the stand-in issues no certificate.
      const output = await outputOf(program, isVersion5 ? ["run", ...flags] : [...flags, "run"], options);
      return (await standIn.hasRunAction()) ? "published" : { output };
    } finally {
      standIn.close();
      if (directory !== undefined) await rm(directory, { recursive: true, force: true });
    }
  };

/** Writes the key where lego 5 reads it, and where lego 4 does. */
async function writeAccount(directory: string, serverUrl: string, { accountKeyPem }: DnsChallenge): Promise<void> {
  const path = join(directory, "accounts", new URL(serverUrl).host.replace(":", "_"), account);
  await mkdir(join(path, "keys"), { recursive: true });
  await writeFile(join(path, "account.json"), JSON.stringify({ id: account, email: account }));
  const key = createPrivateKey(accountKeyPem).export({ type: "sec1", format: "pem" });
  for (const folder of [path, join(path, "keys")])
    await writeFile(join(folder, `${account}.key`), key, { mode: 0o600 });
}

/** Returns the end of standard output and standard error, whatever the exit code is. */
function outputOf(
  program: string,
  args: readonly string[],
  options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv; readonly signal: AbortSignal },
): Promise<string> {
  return new Promise((resolve, reject) => {
    const limits = { timeout: timeoutMs, killSignal: "SIGKILL" } as const;
    const child = spawn(program, args, { ...options, ...limits, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        output = (output + text).slice(-maxOutputLength);
      });
    child.on("error", reject);
    child.on("close", (code) => resolve(code === null ? `${output}\nlego was killed: time limit exceeded` : output));
  });
}
