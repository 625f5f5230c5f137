/**
 * Runs two servers and a witness from the command line, in a separate network namespace. A witness is a member that
 * votes in Raft but stores no cluster data.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readlinkSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

setDefaultTimeout(120_000);

const main = join(import.meta.dir, "../../main.ts");
const canUnshare = spawnSync("unshare", ["-n", "true"]).status === 0;
let directory: string;
let netnsProcess: ReturnType<typeof Bun.spawn>;
const children: Bun.Subprocess<"ignore", "pipe", "pipe">[] = [];

const inNamespace = (...args: readonly string[]) => ["nsenter", "-t", String(netnsProcess.pid), "-n", ...args];

beforeEach(async () => {
  if (!canUnshare) return;
  directory = mkdtempSync(join(tmpdir(), "wherry-witness-"));
  netnsProcess = Bun.spawn(["unshare", "-n", "sleep", "600"], { stdio: ["ignore", "ignore", "ignore"] });
  const namespaceOf = (process: string) => readlinkSync(`/proc/${process}/ns/net`);
  while (namespaceOf(String(netnsProcess.pid)) === namespaceOf("self")) await Bun.sleep(5);
  Bun.spawnSync(inNamespace("ip", "link", "set", "lo", "up"));
  for (const number of [1, 2, 3])
    Bun.spawnSync(inNamespace("ip", "address", "add", `192.0.2.${number}/32`, "dev", "lo"));
});
afterEach(async () => {
  for (const child of children.splice(0)) {
    child.kill("SIGKILL");
    await child.exited;
  }
  netnsProcess?.kill("SIGKILL");
  if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
});

function start(...args: readonly string[]) {
  const child = Bun.spawn(inNamespace(process.execPath, main, ...args, "--log-level", "warn"), {
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
  children.push(child);
  return child;
}

function startServer(name: string, number: number, ...extraFlags: readonly string[]) {
  const address = `192.0.2.${number}`;
  const flags = ["--data-dir", join(directory, name), "--node-name", name, "--node-ip", address];
  return start(
    "up",
    ...flags,
    "--bind-address",
    address,
    "--disable",
    "kubelet,proxy,controllers,scheduler",
    ...extraFlags,
  );
}

function startWitness(...extraFlags: readonly string[]) {
  const flags = ["--data-dir", join(directory, "w"), "--name", "w", "--address", "192.0.2.3"];
  return start("witness", ...flags, "--bind-address", "192.0.2.3", ...extraFlags);
}

async function waitForReady(child: ReturnType<typeof start>): Promise<string> {
  const { value } = await child.stdout.getReader().read();
  const line = new TextDecoder().decode(value);
  if (!line.startsWith("ready ")) throw new Error(`It is not ready: ${line}${await new Response(child.stderr).text()}`);
  return line;
}

/** Runs a command with the admin kubeconfig of `server`. */
async function wherry(server: string, ...args: readonly string[]) {
  const child = Bun.spawn(inNamespace(process.execPath, main, ...args), {
    env: { ...process.env, KUBECONFIG: join(directory, server, "kubeconfig.yaml") },
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
  const out = await new Response(child.stdout).text();
  const error = await new Response(child.stderr).text();
  return { code: await child.exited, out, error };
}

async function waitForMembers(server: string, wanted: RegExp): Promise<string> {
  let out = "";
  for (let tries = 0; tries < 40 && !wanted.test(out); tries++) ({ out } = await wherry(server, "member", "list"));
  expect(out).toMatch(wanted);
  return out;
}

test.skipIf(!canUnshare)("two servers and a witness survive the loss of one server", async () => {
  const first = startServer("a", 1);
  await waitForReady(first);
  const serverFlag = ["--server", "https://192.0.2.1:6443"];
  const tokenFlag = ["--token", (await wherry("a", "token", "create")).out.trim()];

  // A witness cannot join a single-server cluster, and cannot join without --server and --token.
  const prematureWitness = startWitness(...serverFlag, ...tokenFlag);
  expect(await new Response(prematureWitness.stderr).text()).toContain("it requires two voting members with data");
  expect(await prematureWitness.exited).toBe(1);
  expect(await startWitness().exited).toBe(1);
  expect(await startWitness(...serverFlag).exited).toBe(2);

  await waitForReady(startServer("b", 2, ...serverFlag, ...tokenFlag));
  await waitForMembers("a", /2 of 2 voting members connected/);
  const witness = startWitness(...serverFlag, ...tokenFlag);
  expect(await waitForReady(witness)).toBe("ready witness=w port=2380\n");
  expect(await waitForMembers("b", /tolerates the loss of 1 more/)).toMatch(/^w +[0-9a-f]+ +witness +connected /m);

  // The witness stores none of the cluster's secrets, and restarts without --server.
  expect(
    spawnSync("grep", ["-rlE", "BEGIN CERTIFICATE|token", join(directory, "w")])
      .stdout.toString()
      .trim(),
  ).toBe(join(directory, "w", "pki", "peer.crt"));
  witness.kill("SIGTERM");
  expect(await witness.exited).toBe(0);
  await waitForMembers("a", /^w .* lost /m);
  await waitForReady(startWitness());
  await waitForMembers("a", /tolerates the loss of 1 more/);

  first.kill("SIGKILL");
  const createResult = await wherry("b", "create", "configmap", "after", "--from-literal=a=b");
  expect([createResult.code, createResult.out, createResult.error]).toEqual([0, "configmap/after created\n", ""]);
  await waitForMembers("b", /2 of 3 voting members connected: the next failure blocks writes/);
  await waitForReady(startServer("a", 1));
  await waitForMembers("a", /tolerates the loss of 1 more/);
  expect((await wherry("a", "get", "configmap", "after")).code).toBe(0);
});

test.skipIf(!canUnshare)("a removed member exits with instructions, and exits again after a restart", async () => {
  const expectExitTwice = async (
    first: ReturnType<typeof start>,
    restart: () => ReturnType<typeof start>,
    expectedError: RegExp,
  ) => {
    for (const next of [() => first, restart]) {
      const process = next();
      expect(await new Response(process.stderr).text()).toMatch(expectedError);
      expect(await process.exited).toBe(2);
    }
  };
  await waitForReady(startServer("a", 1));
  const joinFlags = async () => {
    const token = (await wherry("a", "token", "create")).out.trim();
    return ["--server", "https://192.0.2.1:6443", "--token", token];
  };
  const second = startServer("b", 2, ...(await joinFlags()));
  await waitForReady(second);
  await waitForMembers("a", /2 of 2 voting members connected/);
  const witness = startWitness(...(await joinFlags()));
  await waitForReady(witness);

  expect((await wherry("a", "member", "remove", "w")).out).toBe('member "w" removed\n');
  await expectExitTwice(witness, () => startWitness(), /witness was removed .*wherry uninstall --data-dir \S+\/w\. /);

  expect((await wherry("a", "member", "remove", "b")).out).toContain("wherry delete node b");
  const expectedError =
    /server was removed .*wherry uninstall --data-dir \S+\/b\. .*--server https:\/\/192.0.2.1:6443 /;
  await expectExitTwice(second, () => startServer("b", 2), expectedError);
  rmSync(join(directory, "b"), { recursive: true });
  await waitForReady(startServer("b", 2, ...(await joinFlags())));
  await waitForMembers("a", /2 of 2 voting members connected/);
});
