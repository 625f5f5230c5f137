/**
 * Tests each way to deploy against each way to break an app. Every report must agree with what a visitor gets, and must
 * name the cause. test/e2e/verdicts.test.ts checks the same apps with the real proxy and curl.
 */
import { describe, expect } from "bun:test";
import { ownerTlsSecret } from "../../workloads/tenants/certificates.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { deployCommand, type EntryPoint, entryPoints, gitSource } from "./entry_points.test_support.ts";
import { host, Reports } from "./reports.test_support.ts";

const listen = (status = 200, socket = "0.0.0.0:3000") => `listen ${socket} ${status}`;
const route = (name: string, domain: string) => ({
  [`traefik.http.routers.${name}.rule`]: `Host(\`${domain}\`)`,
  [`traefik.http.services.${name}.loadbalancer.server.port`]: "3000",
});
const app = (script = listen(), fields: object = {}, name = "web") =>
  composeFile(service(name, { command: `sim ${script}`, labels: route(name, host), ...fields }));

const crashAfterMs = 30_000;
const alertDeadlineMs = 120_000;
/** Long enough for a trial to end, and for an alert to be resolved. */
const settleMs = 330_000;

interface Cell {
  readonly entry: EntryPoint;
  readonly shop: Shop;
  readonly reports: Reports;
}

async function expectDeployed(entry: EntryPoint, shop: Shop, files: ReturnType<typeof app>): Promise<void> {
  const { isOk, output } = await entry.deploy(shop, files);
  expect(isOk, output).toBe(true);
}

async function expectGreen(reports: Reports, service = "web"): Promise<void> {
  expect(Object.entries(await reports.all(service)).filter(([, { isGreen }]) => !isGreen)).toEqual([]);
}

async function expectRed(reports: Reports, cause: RegExp, service = "web"): Promise<void> {
  const all = Object.entries(await reports.all(service));
  const wrong = all.filter(([, { isGreen, text }]) => isGreen || !cause.test(text));
  expect(wrong.map(([name, { text }]) => `${name}: ${text || "nothing"}`)).toEqual([]);
}

function expectCommit(entry: EntryPoint, reports: Reports, state: "success" | "failure"): void {
  if (entry === gitSource) expect(reports.commitState()).toBe(state);
}

interface BrokenVersion {
  readonly script: string;
  readonly cause: RegExp;
  /** What the deploy can know when it returns: "notYet" is nothing, and "warning" that the app returns 5xx. */
  readonly visible: "failure" | "warning" | "notYet";
}

const brokenVersions: Readonly<Record<string, BrokenVersion>> = {
  "never listens": { script: `sleep 86400000 ${listen()}`, cause: /not listen on port 3000/, visible: "failure" },
  "listens on 127.0.0.1": { script: listen(200, "127.0.0.1:3000"), cause: /127\.0\.0\.1/, visible: "failure" },
  "listens on the wrong port": { script: listen(200, "0.0.0.0:8080"), cause: /3000.*8080/, visible: "failure" },
  "returns 500 for everything": { script: listen(500), cause: /\b500\b/, visible: "warning" },
  "crashes after 30 s": {
    script: `${listen()} sleep ${crashAfterMs} exit 3`,
    cause: /crash|restart|exit/i,
    visible: "notYet",
  },
};

interface Obstacle {
  readonly cause: RegExp;
  add(shop: Shop): Promise<unknown> | unknown;
  remove(shop: Shop): Promise<unknown> | unknown;
}

const obstacles: Readonly<Record<string, Obstacle>> = {
  "another program on port 80": {
    cause: /port 80\b.*nginx/,
    add: ({ cluster }) => cluster.node.proxy.hostProcesses.set(80, "nginx (process 7)"),
    remove: ({ cluster }) => cluster.node.proxy.hostProcesses.clear(),
  },
  "a route that is refused, because another namespace has the domain": {
    cause: /shop\.example\.com.*namespace|namespace.*shop\.example\.com/,
    // The domain is taken as an alias, which only the ingress controller knows. A rule would stop the deploy earlier.
    add: (shop) =>
      shop.mustRun(
        `create ingress older -n default --rule=www.${host}/*=older:80 --annotation nginx.ingress.kubernetes.io/from-to-www-redirect=true`,
      ),
    remove: (shop) => shop.mustRun("delete ingress older -n default"),
  },
};

const annotate = (shop: Shop, name: string, annotation: string) =>
  shop.mustRun(`annotate ingress ${name}-routes -n shop nginx.ingress.kubernetes.io/${annotation}`);

async function requireClientCertificates(shop: Shop, name: string): Promise<void> {
  const stringData = { ...ownerTlsSecret.stringData, "ca.crt": ownerTlsSecret.stringData["tls.crt"] };
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "tls" }, ...ownerTlsSecret, stringData };
  await shop.cluster.writeProjectFiles(projectDir, { "secret.json": JSON.stringify(secret) });
  await shop.mustRun("apply -f secret.json -n shop");
  const patch = JSON.stringify({ spec: { tls: [{ hosts: [host], secretName: "tls" }] } });
  await shop.mustRun(`patch ingress ${name}-routes -n shop --type merge -p ${patch}`);
  await annotate(shop, name, "auth-tls-secret=tls");
}

interface OddService {
  readonly name: string;
  /** What a visitor who is let in gets from the service. */
  readonly status: number | undefined;
  readonly domain?: string;
  readonly fields?: object;
  /** Changes the domain after the first deploy. */
  configure?(shop: Shop, name: string): Promise<unknown>;
}

const oddServices: readonly OddService[] = [
  { name: "not-found", status: 404 },
  { name: "login", status: 401 },
  { name: "redirect", status: 302 },
  { name: "allow-list", status: 200, configure: (...args) => annotate(...args, "whitelist-source-range=198.51.100.7") },
  { name: "client-certificates", status: 200, domain: host, configure: requireClientCertificates },
  { name: "grpc", status: 200, configure: (...args) => annotate(...args, "backend-protocol=GRPC") },
  { name: "two-minute-start", status: 200, fields: { command: `sim sleep 120000 ${listen()}` } },
  { name: "stopped", status: undefined, fields: { deploy: { replicas: 0 } } },
];
const domainOf = ({ name, domain = `${name}.example.com` }: OddService) => domain;

function oddProject(version: string) {
  const services = oddServices.map((odd) => {
    const labels = route(odd.name, domainOf(odd));
    return service(odd.name, { command: `sim ${listen(odd.status)}`, labels, hostname: version, ...odd.fields });
  });
  return composeFile(...services);
}

async function checkFirstRelease({ entry, shop, reports }: Cell, { script, cause, visible }: BrokenVersion) {
  const { isOk, output } = await entry.deploy(shop, app(script));
  expect(isOk, output).toBe(visible !== "failure");
  if (visible === "notYet") {
    expect(await reports.visit()).toBe(200);
    await shop.cluster.sleep(crashAfterMs);
  } else expect(output).toMatch(cause);
  await shop.cluster.sleep(alertDeadlineMs);
  if (visible !== "notYet") expect(await reports.visit()).toBe(visible === "warning" ? 500 : undefined);
  await expectRed(reports, cause);
  // No earlier release has answered, so a 5xx does not fail this one.
  expectCommit(entry, reports, "failure");
}

async function checkFix({ entry, shop, reports }: Cell) {
  await expectDeployed(entry, shop, app());
  expect(await reports.visit()).toBe(200);
  await shop.cluster.sleep(settleMs);
  await expectGreen(reports);
}

async function checkUpdate({ entry, shop, reports }: Cell, { script, cause, visible }: BrokenVersion) {
  const { isOk, output } = await entry.deploy(shop, app(script));
  expect(isOk, output).toBe(visible === "notYet");
  if (!isOk) expect(output).toMatch(cause);
  await shop.cluster.sleep(settleMs);
  expectCommit(entry, reports, "failure");
  if (!entry.rollsBack) return expectRed(reports, cause);
  expect(await reports.visit()).toBe(200);
  expect((await shop.releaseOutcomes()).slice(0, 3)).toEqual(["4 deployed", "3 failed", "2 deployed"]);
  // The app is healthy, but the owner may not have seen the rollback. That is no outage, so its alert is later.
  await shop.cluster.sleep(alertDeadlineMs);
  const { alert, status, why, console } = await reports.all();
  for (const { text } of [alert, status]) expect(text).toMatch(/rolled back|runs again/);
  expect(alert.text).toMatch(cause);
  expect(alert.text.split("\n")).toHaveLength(1);
  expect(status.text).toMatch(/^Apps: +1 healthy \(shop\)$/m);
  expect(console.isGreen).toBe(true);
  if (entry === gitSource) expect(why.text).toMatch(/rolled back/);
  else expect(why).toMatchObject({ isGreen: true });
}

for (const entry of entryPoints)
  describe(entry.name, () => {
    const cell = (title: string, work: (cell: Cell) => Promise<void>) =>
      scenario(title, async (shop) => work({ entry, shop, reports: await Reports.subscribe(shop) }));

    // All entry points share one judge, so CI runs its cases through `deploy`, and one case through each of the others.
    const slow = entry === deployCommand ? "" : " (slow)";

    for (const [at, [title, version]] of Object.entries(brokenVersions).entries())
      cell(
        `a version that ${title} is reported as a new app, and fails as an update${at === 1 ? "" : slow}`,
        async (cell) => {
          await checkFirstRelease(cell, version);
          await checkFix(cell);
          expectCommit(entry, cell.reports, "success");
          await checkUpdate(cell, version);
        },
      );

    for (const [title, { cause, add, remove }] of Object.entries(obstacles))
      cell(`${title} fails the deploy, and is reported until it is gone${slow}`, async ({ shop, reports }) => {
        await add(shop);
        await shop.cluster.sleep(2000);
        const { isOk, output } = await entry.deploy(shop, app());
        expect(isOk, output).toBe(false);
        expect(output).toMatch(cause);
        await shop.cluster.sleep(alertDeadlineMs);
        expect(await reports.visit()).toBeUndefined();
        await expectRed(reports, cause);
        expectCommit(entry, reports, "failure");

        await remove(shop);
        await shop.cluster.sleep(settleMs);
        await checkFix({ entry, shop, reports });
      });

    cell("renaming a domain's service needs a confirmation, and is then reported", async ({ shop, reports }) => {
      const withoutRoute = { labels: {}, expose: [3000] };
      await expectDeployed(entry, shop, app(listen(), withoutRoute));
      await shop.mustRun(`create ingress site -n shop --rule=${host}/*=web:3000`);
      await shop.cluster.sleep(alertDeadlineMs);
      const renamed = app(listen(), withoutRoute, "www");
      const { isOk, output } = await entry.deploy(shop, renamed);
      expect(isOk, output).toBe(false);
      expect(output).toContain(host);
      expect(await reports.visit()).toBe(200);

      await entry.deploy(shop, renamed, ["in-use:service:web"]);
      await shop.cluster.sleep(alertDeadlineMs);
      expect(await reports.visit()).toBeUndefined();
      await expectRed(reports, /shop\.example\.com.*\bweb\b|\bweb\b.*shop\.example\.com/, "www");
    });

    cell("healthy services that look odd raise no alarm, new or updated (slow)", async ({ shop, reports }) => {
      for (const version of ["first", "second"]) {
        await expectDeployed(entry, shop, oddProject(version));
        for (const odd of oddServices) expect(await reports.visit(domainOf(odd)), odd.name).toBe(odd.status);
        if (version === "first") for (const { name, configure } of oddServices) await configure?.(shop, name);
        await shop.cluster.sleep(settleMs);
        await expectGreen(reports, "stopped");
        for (const { name } of oddServices) expect(await reports.why(name), name).toMatchObject({ isGreen: true });
        expectCommit(entry, reports, "success");
      }
      expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
      expect(reports.alerts).toEqual([]);
    });
  });

scenario("a domain is down while its login service is stopped", async (shop) => {
  const reports = await Reports.subscribe(shop);
  const login = service("login", { command: `sim ${listen()}`, expose: [3000] });
  await expectDeployed(
    deployCommand,
    shop,
    composeFile(service("web", { command: `sim ${listen()}`, labels: route("web", host) }), login),
  );
  await annotate(shop, "web", "auth-url=http://login.shop.svc.cluster.local:3000/verify");
  await shop.cluster.sleep(settleMs);
  await expectGreen(reports);
  await shop.mustRun("compose -p shop stop login");
  await shop.cluster.sleep(alertDeadlineMs);
  await expectRed(reports, /login service login\.shop/);
  expect((await reports.why("web")).text).toContain("Start the login service");
});
