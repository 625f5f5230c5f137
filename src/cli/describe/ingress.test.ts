import { expect, test } from "bun:test";
import { type Responder, wherry } from "../cluster.test_support.ts";

test("describes an Ingress with the endpoints of each path", async () => {
  const backendFor = (name: string, number: number) => ({ service: { name, port: { number } } });
  const ingress = {
    metadata: { name: "front", namespace: "default", uid: "u" },
    spec: {
      tls: [{ hosts: ["a.com"], secretName: "cert" }],
      rules: [
        {
          host: "a.com",
          http: {
            paths: [
              { path: "/", backend: backendFor("web", 80) },
              { path: "/x", backend: backendFor("db", 1) },
            ],
          },
        },
      ],
    },
    status: {},
  };
  const slice = { ports: [{ name: "http", port: 8080 }], endpoints: [{ addresses: ["10.42.0.7"] }] };
  const respond: Responder = ({ path }) => {
    if (path.includes("/ingresses?")) return { items: [ingress] };
    if (path.includes("/ingresses/front")) return ingress;
    if (path.includes("/services/web"))
      return { metadata: { name: "web" }, spec: { ports: [{ name: "http", port: 80 }] } };
    if (path.includes("/endpointslices")) return { items: [slice] };
    return path.includes("/events") ? { items: [] } : undefined;
  };
  const { out, err } = await wherry(["describe", "ingress/front"], { respond });
  expect(err).toBe("");
  expect(out.split("\n").slice(5, 14)).toEqual([
    "Default backend:  <default>",
    "TLS:",
    "  cert terminates a.com",
    "Rules:",
    "  Host        Path  Backends",
    "  ----        ----  --------",
    "  a.com       ",
    "              /    web:80 (10.42.0.7:8080)",
    '              /x   db:1 (<error: services "db" not found>)',
  ]);
});
