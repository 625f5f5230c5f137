import { expect, test } from "bun:test";
import type { HttpBackend, HttpState } from "../ingress/http_state.ts";
import { withClosedServices } from "./closed_services.ts";

const endpoints = [{ address: "10.42.0.2", port: 80 }];
const backends = ["shop/web:80", "shop/web-admin:80"].map(
  (key): HttpBackend => ({ key, weight: 1, protocol: "http", endpoints }),
);
const state: HttpState = {
  certificates: [],
  listeners: [
    {
      port: 443,
      tls: true,
      tlsRoutes: [{ name: "a.test", mode: "passthrough", backends }],
      hosts: [
        { name: "b.test", routes: [{ key: "ingress/shop/web/0", path: { type: "prefix", value: "/" }, backends }] },
      ],
    },
  ],
};

test("a closed Service answers 503 with Retry-After, and keeps its endpoints for the checks", () => {
  const [listener] = withClosedServices(state, ["shop/web"]).listeners;
  const [closed, open] = listener?.hosts[0]?.routes[0]?.backends ?? [];
  expect(closed).toMatchObject({
    endpoints,
    filters: [{ change: { set: [{ name: "retry-after" }] } }, { status: 503 }],
  });
  expect(open).toEqual(backends[1]);
  expect(listener?.tlsRoutes?.[0]?.backends.map((one) => one.endpoints)).toEqual([[], endpoints]);
});
