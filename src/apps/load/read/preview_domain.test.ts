import { expect, test } from "bun:test";
import { readInput } from "./read.ts";

const hash = `$2y$05$${"a".repeat(53)}`;
const routed = (name: string, host: string, extra: object = {}) => ({
  image: "app",
  labels: {
    [`traefik.http.routers.${name}.rule`]: `Host(\`${host}\`)`,
    [`traefik.http.services.${name}.loadbalancer.server.port`]: "3000",
    ...extra,
  },
});
const login = {
  "traefik.http.routers.web.middlewares": "auth",
  "traefik.http.middlewares.auth.basicauth.users": `label:${hash.replaceAll("$", "$$$$")}`,
};

test.each([
  ["plain labels", {}, "pr.test", {}, undefined, []],
  ["a login", login, "pr.test", {}, undefined, ["basicAuth"]],
  ["a login and --host", login, "web=pr.test", {}, "shop.test", ["basicAuth"]],
  ["a password", login, "pr.test", { passwords: { "*": `me:${hash}` } }, undefined, ["web-routes-users"]],
  ["an allow-list", {}, "pr.test", { allowFrom: { "*": "192.0.2.0/24" } }, undefined, ["192.0.2.0/24"]],
])("a preview takes the place of the labels' main domain: %s", async (_, labels, host, settings, domain, guards) => {
  const services = {
    admin: routed("admin", "admin.shop.test"),
    web: routed("web", "shop.test", labels),
    db: { image: "db" },
  };
  const files = new Map([["compose.yaml", { bytes: Buffer.from(JSON.stringify({ name: "shop", services })) }]]);
  const { problem, objects } = await readInput({ ...settings, files, host, previewOf: { domain } });
  expect(problem).toBeUndefined();
  const ingresses = objects.map(({ object }) => object).filter(({ kind }) => kind === "Ingress");
  expect(ingresses).toMatchObject([{ metadata: { name: "web-routes" }, spec: { rules: [{ host: "pr.test" }] } }]);
  const text = JSON.stringify(ingresses);
  expect(["basicAuth", "web-routes-users", "192.0.2.0/24"].filter((one) => text.includes(one))).toEqual(guards);
  expect(text).not.toMatch(/shop\.test|wherry-fork-password/);
});
