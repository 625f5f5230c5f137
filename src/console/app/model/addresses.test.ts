import { expect, test } from "bun:test";
import { addressesOf } from "./addresses.ts";

const web = { metadata: { name: "web", namespace: "shop" }, spec: {}, status: {} };
const route = (path: string, name = "web") => ({ path, backend: { service: { name } } });
const urls = (app: object) =>
  addressesOf({ ingresses: [], services: [web], ...app } as unknown as Parameters<typeof addressesOf>[0]).map(
    ({ url }) => url,
  );
const ingress = (spec: object, annotations = {}, paths = [route("/")]) => ({
  ingresses: [{ metadata: { annotations }, spec: { rules: [{ host: "a.shop.test", http: { paths } }], ...spec } }],
});

test("every way of configuring TLS for a host results in an HTTPS link", () => {
  for (const secure of [
    ingress({}, { "wherry.io/tls": "acme" }),
    ingress({ tls: [{ hosts: ["a.shop.test"] }] }),
    ingress({ tls: [{ hosts: ["*.shop.test"] }] }),
    ingress({ tls: [{ secretName: "all" }] }),
  ])
    expect(urls(secure)).toEqual(["https://a.shop.test"]);
  for (const plain of [ingress({}), ingress({ tls: [{ hosts: ["b.shop.test"] }] })])
    expect(urls(plain)).toEqual(["http://a.shop.test"]);
});

test("a shared Ingress yields only the URL of the app's own path", () => {
  expect(urls(ingress({}, {}, [route("/", "other"), route("/api(/|$)(.*)")]))).toEqual(["http://a.shop.test/api"]);
  expect(urls(ingress({}, {}, [route("/v1.0/.*")]))).toEqual(["http://a.shop.test/v1.0/"]);
  expect(urls(ingress({}, {}, [route("/", "other")]))).toEqual([]);
});

test("a LoadBalancer port gets a link, unless it is known not to serve HTTP", () => {
  const ports = [{ port: 8080 }, { port: 4443, targetPort: 443 }, { port: 5432 }, { port: 80, protocol: "UDP" }];
  const status = { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } };
  expect(urls({ services: [{ ...web, spec: { type: "LoadBalancer", ports }, status }] })).toEqual([
    "http://192.0.2.1:8080",
    "https://192.0.2.1:4443",
    undefined,
    undefined,
  ]);
});
