import { expect, test } from "bun:test";
import { textsOf } from "../../wherry_api/deploy/note.ts";
import { planAfter } from "../check/cluster.test_support.ts";
import { readInThisProcess } from "../load/resolve_bundle.ts";
import type { DeployInput } from "../model/deploy_input.ts";
import { openRoutesOf, routesOf } from "../model/objects/exposure.ts";

const router = "traefik.http.routers.a";
const labels = { [`${router}.rule`]: "Host(`a.test`)" };
const app = (more: object) => ({ image: "a", expose: [80], labels: { ...labels, ...more } });

async function convert(services: object, settings: Partial<DeployInput> = {}) {
  const files = new Map([["compose.yaml", { bytes: Buffer.from(JSON.stringify({ services })) }]]);
  const { objects, notes } = await readInThisProcess({ files, project: "shop", ...settings });
  const all = objects.map(({ object }) => object);
  return { routes: all.flatMap(routesOf), open: all.flatMap(openRoutesOf), notes: textsOf(notes).join("\n") };
}
const noChoices = { routes: [], dataSources: [], copiedMounts: [] };

test.each([
  ["traefik.tcp.routers.ssh.rule", "HostSNI(`*`)", true],
  ["traefik.udp.routers.dns.entrypoints", "dns", true],
  [`${router}.tls.options`, "default", false],
  [`${router}.tls.options`, "default@file", false],
])("%s=%s closes no route, and an Ingress from expose stays", async (key, value, hasNote) => {
  const services = { web: app({ [key]: value }) };
  const { open, notes } = await convert(services);
  expect([open, notes.includes('"ports:"')]).toEqual([["a.test/"], hasNote]);
  const otherRoutes = [{ namespace: "shop", ingress: "web-http", route: "a.test/" }];
  expect((await convert(services, { earlier: { ...noChoices, otherRoutes } })).routes).toEqual([]);
});

test.each([`${router}.entrypoint`, `${router}.tls.option`, "traefik.http.router.a.middlewares"])(
  "the unknown label %s fails the plan",
  async (key) => {
    const plan = await planAfter([{ services: `web: ${JSON.stringify(app({ [key]: "web" }))}` }]);
    expect(plan.problems).toEqual([expect.stringContaining(`${key} is unknown`)]);
  },
);

test("a refused rule fails the plan, also if another service would answer for it", async () => {
  const admin = app({ [`${router}.rule`]: "Host(`a.test`) && PathRegexp(`^/admin`)" });
  const plan = await planAfter([{ services: JSON.stringify({ admin, web: app({}) }).slice(1, -1) }]);
  expect(plan.problems).toEqual([expect.stringContaining("services.admin.labels")]);
});
