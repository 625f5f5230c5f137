import { expect, test } from "bun:test";
import { ingressHostsOf } from "./ingress_hosts.ts";
import { ingressRoutes } from "./ingress_routes.ts";
import { challengePath } from "./managed_tls.ts";
import { certificateSecret, clusterOf, ingressOf, type TestIngressOptions } from "./objects.test_support.ts";

test("a host counts as HTTPS regardless of how its Ingress gets the certificate", () => {
  const ingressFor = (host: string, specs: TestIngressOptions = {}, path = "/") =>
    ingressOf(host, { ...specs, paths: [{ host, path, to: "web" }] });
  const ingresses = [
    ingressFor("wildcard.a.test", { tls: [{ secretName: "tls", hosts: ["*.a.test", "listed.test"] }] }),
    ingressFor("unlisted.test", { tls: [{ secretName: "tls" }] }),
    ingressFor("covered.a.test"),
    ingressFor("solver.a.test", {}, `${challengePath}token`),
    ingressFor("plain.test"),
  ];
  const objects = clusterOf(ingresses, { secrets: [certificateSecret("tls", "*.a.test")] });
  const { all, withTls } = ingressHostsOf(ingressRoutes(objects, Date.now()));
  const https = ["*.a.test", "covered.a.test", "listed.test", "unlisted.test", "wildcard.a.test"];
  expect([...withTls].sort()).toEqual(https);
  expect(all.sort()).toEqual([...https, "plain.test", "solver.a.test"].sort());
});

test("a host without paths counts as HTTPS if its Ingress has TLS and a default backend", () => {
  const base = ingressOf("web", { defaultBackend: "web", tls: [{ secretName: "tls" }] });
  const ingress = { ...base, spec: { ...base.spec, rules: [{ host: "shop.test" }] } };
  const objects = clusterOf([ingress], { secrets: [certificateSecret("tls", "other.test")] });
  expect([...ingressHostsOf(ingressRoutes(objects, Date.now())).withTls]).toEqual(["shop.test"]);
});
