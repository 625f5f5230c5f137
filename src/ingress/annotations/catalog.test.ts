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

/** Annotations that turn features on. The parsers skip the other annotations of a feature that is off. */
const featureSwitches = {
  "auth-type": "basic",
  "auth-url": "http://sso.example/check",
  "auth-tls-secret": "shop/ca",
  "auth-tls-verify-client": "on",
  "proxy-ssl-secret": "shop/ca",
  "proxy-ssl-verify": "on",
  affinity: "cookie",
  canary: "false",
};

/**
 * Returns the annotation keys that the parsers read. To find them, this puts every catalog annotation on some Ingresses
 * and a Service, computes their routes, and spies on `Annotations.take`.
 */
function keysReadByParsers(): Set<string> {
  const allAnnotations = Object.fromEntries(entries.map(({ key }) => [key, "true"]));
  const ingresses = [{}, { canary: "true" }, { "auth-url": "" }].map((variant, index) => {
    const values = Object.entries({ ...featureSwitches, ...variant }).map(([name, value]) => [
      nginxPrefix + name,
      value,
    ]);
    // List every annotation in wherry.io/serve-without, so that the Ingress is served even if Wherry cannot enforce
    // some of them. Otherwise the Ingress would return 503, and the Service's annotations would never be read.
    const annotations = {
      ...allAnnotations,
      ...Object.fromEntries(values),
      "wherry.io/serve-without": Object.keys(allAnnotations).join(),
    };
    return ingressOf(`web-${index}`, {
      className: "traefik",
      annotations,
      paths: [{ host: `${index}.test`, to: "web" }],
    });
  });
  const certificate = certificateSecret("ca", "ca.test").data?.["tls.crt"] ?? "";
  const secrets = [stored({ metadata: { name: "ca" }, data: { "ca.crt": certificate } })];
  const service = stored<Service>({
    metadata: { name: "web", annotations: allAnnotations },
    spec: { ports: [{ port: 80 }] },
  });
  const take = spyOn(Annotations.prototype, "take");
  try {
    ingressRoutes({ ...clusterOf(ingresses, { secrets }), service: () => service }, 0);
    return new Set(take.mock.calls.map(([name]) => (name.includes(".") ? name : nginxPrefix + name)));
  } finally {
    take.mockRestore();
  }
}

test("the catalog marks an annotation as implemented if and only if a parser reads it", () => {
  const parsedKeys = keysReadByParsers();
  // enable-global-auth is the one exception. It is not implemented, but the auth-url parser reads it anyway, which
  // suppresses the event about an unsupported annotation.
  parsedKeys.delete(`${nginxPrefix}enable-global-auth`);
  const implemented = entries.flatMap(({ key, implemented, sameAs }) =>
    implemented ? [sameAs === undefined ? key : nginxPrefix + sameAs] : [],
  );
  expect([...parsedKeys].sort()).toEqual([...new Set(implemented)].sort());
});

test("no annotation is classified twice", () => {
  const keys = entries.map(({ key }) => key);
  expect(keys.filter((key, index) => keys.indexOf(key) !== index)).toEqual([]);
});
