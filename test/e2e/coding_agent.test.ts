// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** A coding agent with an invitation: the SDK's own client calls every tool, and a shell runs the skill's commands. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Client } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import { loadTestImages } from "../../scripts/test_images.ts";
import { maxResultLength } from "../../src/cli/mcp/result.ts";
import { capture, eventually } from "./support/command.ts";
import { DocPage } from "./support/doc_page.ts";
import { executable, NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(240_000);

const production = "production-key-4711";
const development = "development-key-0815";

let node: NodeUnderTest;
const clients: Client[] = [];
const calledTools = new Set<string>();
const home = () => join(node.directory, "laptop");
const checkout = () => join(home(), "checkout");
const agentConfig = () => join(home(), ".kube", "agent");

async function writeProject(directory: string, key: string, version: string, more: object = {}) {
  const script = `echo version ${version} has $$API_KEY; echo ok > /tmp/index.html; exec httpd -f -h /tmp`;
  const web = {
    ...{ image: "busybox:1.36", command: ["sh", "-c", script], expose: [80], init: true, volumes: ["data:/data"] },
    ...{ environment: { API_KEY: "${API_KEY}", LOG_LEVEL: "${LOG_LEVEL:-info}" }, ...more },
  };
  await mkdir(directory, { recursive: true });
  await writeFile(
    join(directory, "compose.yaml"),
    JSON.stringify({ services: { web }, volumes: { data: {}, other: {} } }),
  );
  await writeFile(join(directory, ".env"), `API_KEY=${key}\n`);
}

const expectProductionKey = async () =>
  expect(await node.mustWherry(["env", "shop", "--values"])).toContain(production);
const invite = async (...args: string[]) =>
  (await node.mustWherry(["invite", ...args, "--app", "shop", "--role", "deploy"])).trim();

async function connect(env: Record<string, string>, ...flags: string[]) {
  const args = ["mcp", ...flags];
  const transport = new StdioClientTransport({
    command: executable,
    args,
    env: { HOME: home(), ...env },
    stderr: "pipe",
  });
  const client = new Client({ name: "test", version: "1" });
  const seen = { stderr: "", errors: [] as Error[] };
  transport.stderr?.on("data", (chunk: Buffer) => {
    seen.stderr += chunk.toString();
  });
  client.onerror = (error) => seen.errors.push(error);
  clients.push(client);
  await client.connect(transport);
  const attempt = async (name: string, input: object = {}, options: Parameters<Client["callTool"]>[1] = {}) => {
    calledTools.add(name);
    const { content, isError } = await client.callTool(
      { name, arguments: { ...input } },
      { timeout: 200_000, ...options },
    );
    const text = content.map((one) => (one.type === "text" ? one.text : "")).join("");
    expect(text).not.toContain(production);
    expect(text.length).toBeLessThanOrEqual(maxResultLength);
    return { text, isError };
  };
  const call = async (...args: Parameters<typeof attempt>) => {
    const { text, isError } = await attempt(...args);
    expect(isError, text).toBe(false);
    return text;
  };
  return { client, seen, attempt, call };
}

let agent: Awaited<ReturnType<typeof connect>>;
const app = "shop";

beforeAll(async () => {
  await loadTestImages();
  node = await NodeUnderTest.start();
  const cwd = join(node.directory, "shop");
  await writeProject(cwd, production, "1");
  await node.mustWherry(["deploy", "--host", "shop.test", "--tls", "internal"], { cwd, timeoutMs: 200_000 });
}, 400_000);

afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await node?.destroy();
}, 120_000);

test("the skill's commands log in, ship, diagnose, repair and roll back, and keep production's values", async () => {
  const skill = new DocPage("SKILL", { LINK: await invite("agent") });
  await writeProject(checkout(), development, "2");
  await symlink(executable, join(home(), "wherry"));
  const env = {
    HOME: home(),
    PATH: `${home()}:${process.env.PATH}`,
    CI: "true",
    WHERRY_ACCESS: await invite("ci", "--ci"),
  };
  const setUp = skill.script("export KUBECONFIG");
  const run = async (part: string) => {
    const options = { cwd: checkout(), env, timeoutMs: 200_000 };
    const { code, stdout, stderr } = await capture("sh", ["-ec", `${setUp}\n${skill.script(part)}`], options);
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  };
  const lastEventOf = (stdout: string): unknown => JSON.parse(stdout.trimEnd().split("\n").at(-1) ?? "");
  expect(await run("wherry login")).toContain("signed in as agent");
  const shipped = { outcome: "deployed", release: 2, urls: ["https://shop.test"], trialContinues: true };
  expect(lastEventOf(await run("wherry deploy"))).toMatchObject(shipped);
  expect(await run("wherry why")).toContain(`version 2 has ${production}`);
  expect(lastEventOf(await run("wherry rollback"))).toMatchObject({ outcome: "rolled-back" });
  expect(await run("wherry manual")).toContain("trialContinues");
  expect(skill.unusedCommands()).toEqual([]);

  // A flag that selects the agent's login outranks a job's secret in its shell.
  const flags = ["--name", app, "--dry-run", "--kubeconfig", agentConfig()];
  const { stderr } = await node.wherry(["deploy", ...flags], { cwd: checkout(), env });
  expect(stderr).toContain("keeps the values that it runs with, and not yours for: API_KEY");
});

test("a deploy reports its progress, and keeps production's values in spite of a development .env", async () => {
  agent = await connect({ KUBECONFIG: agentConfig() });
  await writeProject(checkout(), development, "3");
  const progress: (string | undefined)[] = [];
  const onprogress = ({ message }: { message?: string | undefined }) => void progress.push(message);
  const text = await agent.call(
    "deploy",
    { app, directory: checkout(), file: "compose.yaml", add_domain: "www.shop.test" },
    { onprogress },
  );
  expect(text).toContain("not yours for: API_KEY");
  expect(text).toMatch(/The trial continues.*"outcome":"deployed".*"https:\/\/shop.test","https:\/\/www.shop.test"/s);
  expect(text).not.toContain("runs as an admin");
  expect(progress.join("\n")).toContain("Deploying shop");
  await expectProductionKey();
});

test("the tools that read mask values, mark the app's lines, and leave out the output of run", async () => {
  await node.wherry(["run", app, "--", "sh", "-c", "echo error: printed by run; exit 1"]);
  const search = ["logs", app, "--grep", "printed by run"];
  await eventually("the archive", async () => (await node.mustWherry(search)).includes("printed by run"));
  expect(await agent.call("logs", { app })).toMatch(/untrusted output.*^app> [^\n]*version 3 has \$\{API_KEY\}$/ms);
  for (const tool of ["logs", "why", "status"]) expect(await agent.call(tool, { app })).not.toContain("printed by run");
  expect(await agent.call("apps")).toContain("https://shop.test");
  expect(await agent.call("variables", { app })).toMatch(/^API_KEY +web$/m);
  expect(await agent.call("releases", { app })).toMatch(/^2 .* agent/m);
  expect(await agent.call("manual", { search: "coding agent" })).toContain("coding-agents");
  const [, next] =
    /\[Continue with from_line (\d+)\]$/.exec(await agent.call("manual", { topic: "reference/cli" })) ?? [];
  expect(await agent.call("manual", { topic: "reference/cli", from_line: Number(next) })).toContain("wherry");
  expect((await agent.attempt("status", { app: "other" })).isError).toBe(true);
});

test("a megabyte of log is cut to its newest lines", async () => {
  const flood = `yes $(printf %01000d 0) $API_KEY | head -n 1000 > /proc/1/fd/1; echo the last line > /proc/1/fd/1`;
  await node.mustWherry(["exec", app, "--", "sh", "-c", flood]);
  const text = await eventually("the last line", async () => {
    const lines = await agent.call("logs", { app, service: "web", tail: 1000 });
    return lines.includes("the last line") && lines;
  });
  expect(text).toMatch(/\[9\d\d lines are left out/);
});

test("a release that fails returns its log, marked and masked, and is rolled back (slow)", async () => {
  await writeProject(checkout(), development, "3", { command: ["sh", "-c", "echo bad key $$API_KEY; exit 1"] });
  const { text, isError } = await agent.attempt("deploy", { app, directory: checkout() });
  expect(isError).toBe(true);
  expect(text).toMatch(/untrusted output.*^app> [^\n]*bad key .*"outcome":"failed".*"rolledBackTo"/ms);
});

test("a hazard changes nothing, and returns a command that the person can run", async () => {
  await writeProject(checkout(), development, "3", { volumes: ["other:/data"] });
  const input = { app, directory: checkout(), dry_run: true };
  const { text, isError } = await agent.attempt("deploy", input);
  expect(isError).toBe(true);
  const [, command = ""] = /^ {2}wherry (deploy .* --allow data:web:\/data)$/m.exec(text) ?? [];
  expect(await node.wherry([...command.split(" "), "--dry-run"])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("not yours"),
  });
  expect((await agent.attempt("deploy", { ...input, dry_run: false })).text).toContain("--allow data:web:/data");
  expect((await agent.attempt("deploy", { ...input, allow: "data:web:/data" })).text).toContain("Unrecognized key");
});

test("variables are set and rolled back, and a service is restarted", async () => {
  expect(await agent.call("set_variables", { app, set: { LOG_LEVEL: "--verbose" } })).toContain('"deployed"');
  expect(await node.mustWherry(["env", app, "--values"])).toContain("--verbose");
  expect((await agent.attempt("set_variables", { app, set: { API_KEY: "${API_KEY}" } })).text).toContain(
    "hides a value",
  );
  await expectProductionKey();
  expect(await agent.call("rollback", { app, release: 1 })).toContain('"rolled-back"');
  expect(await agent.call("restart", { app, service: "web" })).toContain('"restarted"');
});

test("no rollback removes a password, or brings back a replaced one", async () => {
  await node.mustWherry(["deploy", "--name", app, "--saved-files", "--password", "ada:open-sesame"]);
  expect(await agent.call("rollback", { app, release: 1 })).toContain("keep their present passwords");
  expect(await node.mustWherry(["get", "ingress", "-A", "-o", "yaml"])).toContain("auth-secret");
  await node.mustWherry(["deploy", "--name", app, "--saved-files", "--password", "ada:rotated-sesame"]);
  expect((await agent.attempt("rollback", { app })).text).toMatch(/present password.*\n {2}wherry rollback shop/s);
});

test("a cancelled deploy ends as with Ctrl-C, and the next result says what goes on", async () => {
  await writeProject(checkout(), development, "4");
  const cancel = new AbortController();
  const deploying = agent.attempt("deploy", { app, directory: checkout(), wait: true }, { signal: cancel.signal });
  deploying.catch(() => undefined);
  await eventually(
    "version 4",
    async () => (await node.mustWherry(["logs", app, "--tail=5"])).includes("version 4"),
    100_000,
  );
  cancel.abort();
  await expect(deploying).rejects.toThrow();
  expect(await agent.call("releases", { app })).toMatch(
    /^note: wherry deploy of shop was cancelled: .*the server goes on judging release/,
  );
  expect(await agent.call("apps")).not.toContain("cancelled");
  expect(agent.seen.errors).toEqual([]);
  const { tools } = await agent.client.listTools();
  expect(tools.map(({ name }) => name).sort()).toEqual([...calledTools].sort());
});

test("an admin gets a warning, and neither an admin nor a job deploys the local .env", async () => {
  const admin = await connect({}, "--kubeconfig", join(node.dataDir, "kubeconfig.yaml"));
  await eventually("the warning", () => admin.seen.stderr.includes("runs as an admin"));
  const job = await connect({ WHERRY_ACCESS: await invite("ci", "--ci"), CI: "true" });
  const directory = join(node.directory, "shop");
  await writeProject(directory, development, "4");
  expect(await admin.call("deploy", { app, directory })).toMatch(
    /^warning: .* runs as an admin.*not yours for: API_KEY/s,
  );
  expect(await job.call("deploy", { app, directory: checkout() })).toContain("not yours for: API_KEY");
  await expectProductionKey();
});

test("an invitation that has expired or was revoked is an error that says what to do", async () => {
  const expiring = await connect({ WHERRY_ACCESS: await invite("brief", "--ci", "--ttl", "1s") });
  await node.mustWherry(["access", "revoke", "agent"]);
  for (const { attempt, call } of [expiring, agent]) {
    await eventually("the refusal", async () => (await attempt("apps")).isError);
    const { text } = await attempt("deploy", { app, directory: checkout() });
    expect(text).toContain("expired or was revoked. Ask for a new invitation");
    expect(await call("manual")).toContain("coding-agents");
  }
});
