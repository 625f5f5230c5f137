/**
 * Runs broken apps, and healthy apps that look odd, side by side on one server. The exit code of `wherry deploy`,
 * `status`, `why` and the alerts must agree with what curl gets. src/sim/scenarios/verdicts has the other entry points.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { realClock } from "../../src/env/real/clock.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { type CommandResult, eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";

setDefaultTimeout(300_000);

const address = "192.0.2.10";
const Status = z.object({
  apps: z.object({ namespace: z.string(), health: z.string(), reason: z.string().optional() }).array(),
});
const AlertMessage = z.object({
  alerts: z.object({ key: z.string(), status: z.string(), finding: z.string() }).array(),
});

let host: DockerInNamespace;
const programs: ChildProcess[] = [];
/** One line for each request to the alert receiver. */
let receivedMessages = "";
let slowDeploy: Promise<CommandResult>;

/** A shell command that responds to every request with `status`. `$$` is Compose's escape for a dollar sign. */
function serve(status = 200, port = 3000): string {
  const head = String.raw`HTTP/1.1 ${status} X\r\nLocation: https://login.invalid/\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`;
  return `nc -ll -p ${port} -e sh -c 'while read -r line && [ $\${#line} -gt 1 ]; do :; done; printf "${head}"'`;
}

/** Starts a web server on the host, which prints each request's body, and resolves when it listens. */
async function startWebServer(port: number): Promise<ChildProcess> {
  const fetch = "async (request) => (console.log(await request.text()), new Response(null, { status: 202 }))";
  const script = `Bun.serve({ port: ${port}, hostname: "0.0.0.0", fetch: ${fetch} }); console.error("listening")`;
  const child = spawn("nsenter", [`--net=/var/run/netns/${host.name}`, process.execPath, "-e", script]);
  programs.push(child);
  await once(child.stderr, "data");
  return child;
}

async function wherry(line: string): Promise<string> {
  const { code, stdout, stderr } = await host.wherry(...line.split(" "));
  if (code !== 0) throw new Error(`wherry ${line} exited with ${code}: ${stdout}${stderr}`);
  return stdout;
}

async function writeHostFile(name: string, text: string): Promise<string> {
  await writeFile(join(host.directory, name), text);
  return join(host.directory, name);
}

async function deployProject(app: string, project: object, timeout: string): Promise<CommandResult> {
  await mkdir(join(host.directory, app), { recursive: true });
  await writeHostFile(`${app}/compose.yaml`, JSON.stringify(project));
  return host.client(executable, ["deploy", join(host.directory, app), "--timeout", timeout], { timeoutMs: 280_000 });
}

/** Deploys a shell script with the domain APP.home.arpa, which has no TLS. */
function deploy(app: string, script: string, { timeout = "30s", domain = app } = {}): Promise<CommandResult> {
  const labels = {
    "traefik.http.routers.web.rule": `Host(\`${domain}.home.arpa\`)`,
    "traefik.http.services.web.loadbalancer.server.port": "3000",
  };
  const web = { image: "busybox:1.36", command: ["sh", "-c", script], restart: "always", stop_signal: "SIGKILL" };
  return deployProject(app, { services: { web: { ...web, labels } } }, timeout);
}

/** Deploys a server without a domain that, like a gRPC server, speaks only HTTP/2. */
async function deployHttp2Server(app: string, status: number): Promise<void> {
  const server = `server { listen 3000 http2; return ${status}; }`;
  const content = `daemon off; user root; events {} http { access_log off; ${server} }`;
  const configs = [{ source: "nginx", target: "/etc/nginx/nginx.conf" }];
  const web = { image: "nginx:1.27", restart: "always", expose: [3000], configs };
  const { code, stderr } = await deployProject(app, { services: { web }, configs: { nginx: { content } } }, "120s");
  expect(code, stderr).toBe(0);
}

async function mustDeploy(app: string, script: string): Promise<void> {
  const { code, stderr } = await deploy(app, script, { timeout: "120s" });
  expect(code, stderr).toBe(0);
}

async function curl(app: string, scheme = "http", ...flags: string[]): Promise<number> {
  const domain = `${app}.home.arpa`;
  const options = ["-sk", "--noproxy", "*", "-m", "10", "-o", "/dev/null", "-w", "%{http_code}"];
  const target = ["--connect-to", `::${address}:`, `${scheme}://${domain}/`];
  return Number((await host.client("curl", [...options, ...flags, ...target])).stdout);
}

async function statusOf(app: string) {
  const { apps } = Status.parse(JSON.parse((await host.wherry("status", "-o", "json")).stdout));
  return apps.find(({ namespace }) => namespace === app);
}

async function why(app: string): Promise<{ readonly healthy: boolean; readonly causes: string }> {
  const { healthy, causes } = JSON.parse(await wherry(`why deployment/web -n ${app} -o json`));
  return { healthy, causes: JSON.stringify(causes) };
}

function alertsOf(app: string) {
  const messages = receivedMessages.split("\n").slice(0, -1);
  const alerts = messages.flatMap((line) => AlertMessage.parse(JSON.parse(line)).alerts);
  return alerts.filter(({ key }) => key.includes(` ${app}/`));
}

/** Waits, because an app counts as starting for a while. It is never called healthy meanwhile. */
async function expectReported(app: string, cause: RegExp): Promise<void> {
  expect((await statusOf(app))?.health).not.toBe("healthy");
  await eventually(`an alert for ${app}`, () => alertsOf(app).length > 0, 120_000);
  expect(alertsOf(app)[0]?.finding).toMatch(cause);
  expect((await statusOf(app))?.reason).toMatch(cause);
  expect(await why(app)).toEqual({ healthy: false, causes: expect.stringMatching(cause) });
}

const annotate = (app: string, annotation: string) =>
  wherry(`annotate ingress web-routes -n ${app} nginx.ingress.kubernetes.io/${annotation}`);

/** Resolves to the curl flags of a client that is let in. */
async function requireClientCertificates(app: string): Promise<string[]> {
  const pki = realPki(realClock, realRandom);
  const ca = await pki.createCa("visitors", 1);
  const names = { commonName: app, dnsNames: [`${app}.home.arpa`] };
  const pair = await pki.issue(ca, { ...names, usages: ["server", "client"], validDays: 90 });
  const certificate = await writeHostFile("tls.crt", pair.certificatePem);
  const key = await writeHostFile("tls.key", pair.privateKeyPem);
  await wherry(`create secret tls site -n ${app} --cert ${certificate} --key ${key}`);
  await wherry(`create secret generic ca -n ${app} --from-file=${await writeHostFile("ca.crt", ca.certificatePem)}`);
  const patch = JSON.stringify({ spec: { tls: [{ hosts: names.dnsNames, secretName: "site" }] } });
  await wherry(`patch ingress web-routes -n ${app} --type merge -p ${patch}`);
  await annotate(app, "auth-tls-secret=ca");
  return ["--cert", certificate, "--key", key];
}

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-verdicts");
  await host.startDocker();
  for (const image of ["busybox:1.36", "nginx:1.27"]) await host.importImage(image);
  await host.startNode();
  (await startWebServer(9000)).stdout?.on("data", (chunk: Buffer) => {
    receivedMessages += chunk.toString();
  });
  const settings = await writeHostFile("alerts.yaml", "to: [webhook: http://127.0.0.1:9000]\nminInterval: 1s");
  await wherry(`create secret generic wherry-alerts -n kube-system --from-file=${settings}`);
});

afterAll(async () => {
  for (const program of programs) program.kill("SIGKILL");
  await host?.destroy();
});

test("a deploy fails while another program has port 80, and the app is healthy once that program exits", async () => {
  const otherProgram = await startWebServer(80);
  const { code, stderr } = await deploy("shadowed", serve(), { timeout: "15s" });
  expect([code, await curl("shadowed")], stderr).toEqual([1, 202]);
  expect(stderr).toMatch(/port 80\b.*bun/);
  expect(await statusOf("shadowed")).toMatchObject({ health: "down", reason: expect.stringMatching(/port 80\b/) });
  // Once the node has reported the port, it stays reserved for up to two minutes after the program has exited.
  await eventually("the node's report", async () => /[",]80\/TCP/.test(await wherry("get nodes -o json")), 60_000);
  otherProgram.kill("SIGKILL");
  await eventually("the app to respond", async () => (await curl("shadowed")) === 200, 150_000);
  slowDeploy = deploy("slow", `sleep 120 && ${serve()}`, { timeout: "240s" });
  await eventually("status to follow", async () => (await statusOf("shadowed"))?.health === "healthy", 60_000);
});

async function expectUnreachable(app: string, script: string, cause: RegExp): Promise<void> {
  const { code, stderr } = await deploy(app, script);
  expect(code, stderr).toBe(1);
  expect(stderr).toMatch(cause);
  expect(await curl(app)).toBeGreaterThanOrEqual(502);
  expect((await statusOf(app))?.health).not.toBe("healthy");
}

// These two raise an alert only later, because they look like a slow start. The simulator waits for it.
test.concurrent("an app that never listens is not deployed", () =>
  expectUnreachable("never-listens", "sleep 9999", /not listen on port 3000/));

test.concurrent("an app that listens on the wrong port is not deployed", () =>
  expectUnreachable("wrong-port", serve(200, 8080), /3000.*8080/));

test.concurrent("an app that listens on 127.0.0.1 is not deployed, and is reported", async () => {
  await expectUnreachable("loopback", "httpd -f -p 127.0.0.1:3000", /127\.0\.0\.1/);
  await expectReported("loopback", /127\.0\.0\.1/);
});

test.concurrent("a new app that returns 500 is deployed with a warning, and is reported", async () => {
  const { code, stderr } = await deploy("errors", serve(500), { timeout: "120s" });
  expect([code, await curl("errors")], stderr).toEqual([0, 500]);
  expect(stderr).toMatch(/\b500\b/);
  await expectReported("errors", /\b500\b/);
});

test.concurrent("an update that returns 500 is rolled back", async () => {
  await mustDeploy("bad-update", serve());
  const { code, stderr } = await deploy("bad-update", serve(500), { timeout: "60s" });
  expect([code, await curl("bad-update")], stderr).toEqual([1, 200]);
  expect(stderr).toMatch(/\b500\b/);
});

test.concurrent("an update that crashes after 30 s is rolled back after the command has returned", async () => {
  await mustDeploy("crashes", serve());
  await mustDeploy("crashes", `(${serve(201)}) & sleep 30; exit 3`);
  await eventually("the new version", async () => (await curl("crashes")) === 201);
  await eventually("the rollback", async () => /^3 +deployed/m.test(await wherry("releases crashes")), 120_000);
  await eventually("the old version", async () => (await curl("crashes")) === 200);
});

test.concurrent("a route for the domain of another app is refused, and is reported", async () => {
  const { code, stderr } = await deploy("refused", serve(201), { domain: "shadowed" });
  expect([code, await curl("shadowed")], stderr).toEqual([1, 200]);
  expect(stderr).toContain("shadowed.home.arpa");
  expect(await statusOf("refused")).toBeUndefined();
  // Only a deploy is refused in advance.
  await mustDeploy("refused", serve(201));
  const patch = JSON.stringify([{ op: "replace", path: "/spec/rules/0/host", value: "shadowed.home.arpa" }]);
  await wherry(`patch ingress web-routes -n refused --type json -p ${patch}`);
  await eventually("status to follow", async () => (await statusOf("refused"))?.health !== "healthy", 120_000);
  await expectReported("refused", /shadowed\.home\.arpa/);
  expect(await curl("shadowed")).toBe(200);
});

test.concurrent("a domain whose service no longer exists is reported", async () => {
  await mustDeploy("renamed", serve());
  await wherry("create ingress site -n renamed --rule=old.home.arpa/*=old-name:3000");
  await eventually("the route", async () => (await curl("old")) === 503);
  await eventually("an alert", () => alertsOf("renamed").some(({ finding }) => finding.includes("old-name")), 120_000);
  expect((await host.wherry("status")).stdout).toMatch(/old\.home\.arpa.*old-name/);
});

/** Each one deploys an app, and checks what curl gets from it. */
const oddApps: Readonly<Record<string, (app: string) => Promise<void>>> = {
  ...Object.fromEntries(
    [404, 401, 302].map((status) => [
      `returns-${status}`,
      async (app: string) => {
        await mustDeploy(app, serve(status));
        expect(await curl(app)).toBe(status);
      },
    ]),
  ),
  async "allow-list"(app) {
    await mustDeploy(app, serve());
    await annotate(app, "whitelist-source-range=198.51.100.0/24");
    await mustDeploy(app, serve(201));
    expect(await curl(app)).toBe(403);
  },
  async "client-certificates"(app) {
    await mustDeploy(app, serve());
    const certificate = await requireClientCertificates(app);
    await mustDeploy(app, serve(201));
    expect([200, 201]).not.toContain(await curl(app, "https"));
    await eventually("the new version", async () => (await curl(app, "https", ...certificate)) === 201);
  },
  async grpc(app) {
    await deployHttp2Server(app, 200);
    const protocol = "--annotation=nginx.ingress.kubernetes.io/backend-protocol=GRPC";
    await wherry(`create ingress site -n ${app} --rule=${app}.home.arpa/*=web:3000 ${protocol}`);
    await deployHttp2Server(app, 415);
    await eventually("the new version", async () => (await curl(app)) === 415);
  },
  async stopped(app) {
    await mustDeploy(app, serve());
    await wherry(`compose stop -f ${host.directory}/${app}/compose.yaml`);
    await eventually("the proxy's error", async () => (await curl(app)) === 503);
  },
  async slow(app) {
    const { code, stderr } = await slowDeploy;
    expect([code, await curl(app)], stderr).toEqual([0, 200]);
  },
};

for (const [app, check] of Object.entries(oddApps))
  test.concurrent(`a healthy app that looks odd is deployed: ${app}`, () => check(app));

test("after two minutes, no healthy app has raised an alarm or failed a release", async () => {
  for (const app of Object.keys(oddApps)) {
    expect([app, (await statusOf(app))?.health]).toEqual([app, app === "stopped" ? "stopped" : "healthy"]);
    expect([app, alertsOf(app)]).toEqual([app, []]);
    expect(await why(app), app).toMatchObject({ healthy: true });
    expect(await wherry(`releases ${app}`), app).not.toContain("failed");
  }
});
