import { expect, test } from "bun:test";
import { httpsRedirectAnnotation, withHttpsOnly } from "../wherry_api/networking/https_redirect.ts";
import { ingressRoutes } from "./ingress_routes.ts";
import { clusterOf, ingressOf, routeFor } from "./objects.test_support.ts";

test.each(["true", "false", "a.test=false,b.test=true", undefined])(
  "a host that is only for HTTPS redirects without a certificate, after the choice %p",
  (before) => {
    const annotations = { "wherry.io/tls": "auto", [httpsRedirectAnnotation]: withHttpsOnly(before, ["a.test"]) };
    const paths = ["a.test", "b.test"].map((host) => ({ host, to: "web" }));
    const { httpHosts } = ingressRoutes(clusterOf([ingressOf("web", { paths, annotations })]), 0);
    expect(routeFor(httpHosts, "a.test", "/")?.filters).toMatchObject([{ type: "redirect", scheme: "https" }]);
    expect(routeFor(httpHosts, "b.test", "/")?.filters).toBeUndefined();
  },
);
