import { expect, spyOn, test } from "bun:test";
import type { Service } from "../../kinds/core/service.ts";
import { nginxPrefix } from "../ingress_classes.ts";
import { ingressRoutes } from "../ingress_routes.ts";
import { certificateSecret, clusterOf, ingressOf, stored } from "../objects.test_support.ts";
import { catalog } from "./catalog.ts";
import { Annotations } from "./reader.ts";

const entries = catalog.flatMap(({ prefixes, rows }) =>
  rows.flatMap((row) => prefixes.flatMap((prefix) => row.names.map((name) => ({ key: prefix + name, ...row })))),
);

/** Values that enable features, because parsers read a feature's options only if it is enabled. */
const enabling = {
  "auth-type": "basic",
  "auth-url": "http://sso.example/check",
  "auth-tls-secret": "shop/ca",
  "auth-tls-verify-client": "on",
  "proxy-ssl-secret": "shop/ca",
  "proxy-ssl-verify": "on",
  affinity: "cookie",
  canary: "false",
};

/** The keys that the parsers take from Ingresses and a Service that have every annotation of the table. */
function takenKeys(): Set<string> {
  const every = Object.fromEntries(entries.map(({ key }) => [key, "true"]));
  const ingresses = [{}, { canary: "true" }, { "auth-url": "" }].map((variant, index) => {
    const values = Object.entries({ ...enabling, ...variant }).map(([name, value]) => [nginxPrefix + name, value]);
    // Without the waiver the Ingress would be closed, and its Service would not be read.
    const annotations = {
      ...every,
      ...Object.fromEntries(values),
      "wherry.io/serve-without": Object.keys(every).join(),
    };
    return ingressOf(`web-${index}`, {
      className: "traefik",
      annotations,
      paths: [{ host: `${index}.test`, to: "web" }],
    });
  });
  const certificate = certificateSecret("ca", "ca.test").data?.["tls.crt"] ?? "";
  const secrets = [stored({ metadata: { name: "ca" }, data: { "ca.crt": certificate } })];
  const service = stored<Service>({ metadata: { name: "web", annotations: every }, spec: { ports: [{ port: 80 }] } });
  const take = spyOn(Annotations.prototype, "take");
  try {
    ingressRoutes({ ...clusterOf(ingresses, { secrets }), service: () => service }, 0);
    return new Set(take.mock.calls.map(([name]) => (name.includes(".") ? name : nginxPrefix + name)));
  } finally {
    take.mockRestore();
  }
}

test("the table marks an annotation as implemented if and only if a parser takes it", () => {
  const taken = takenKeys();
  // It is taken only because auth-url replaces it.
  taken.delete(`${nginxPrefix}enable-global-auth`);
  const implemented = entries.flatMap(({ key, implemented, sameAs }) =>
    implemented ? [sameAs === undefined ? key : nginxPrefix + sameAs] : [],
  );
  expect([...taken].sort()).toEqual([...new Set(implemented)].sort());
});

test("no annotation is classified twice", () => {
  const keys = entries.map(({ key }) => key);
  expect(keys.filter((key, index) => keys.indexOf(key) !== index)).toEqual([]);
});
