import { expect, test } from "bun:test";
import type { RelayedRequest, RelayedResponse } from "../../../env/http.ts";
import { notFound } from "../../../kinds/meta/status_error.ts";
import { pod, testServer } from "../http.test_support.ts";
import { rewriteLink } from "./rewrite.ts";
import { parseProxyName } from "./target.ts";

const ip = "10.42.0.7";
const webPod = pod("web", {
  spec: { nodeName: "n1", containers: [{ name: "main", ports: [{ containerPort: 8080 }] }] },
  status: { phase: "Running", podIP: ip, podIPs: [{ ip }] },
});
const service = {
  spec: {
    ports: [
      { name: "http", port: 80 },
      { name: "tls", port: 443 },
    ],
  },
};
const endpoint = (address: string, targetRef: unknown) => ({
  addresses: [address],
  conditions: { ready: true },
  targetRef,
});
const slice = {
  ports: [
    { name: "http", port: 8080 },
    { name: "tls", port: 8443 },
  ],
  endpoints: [endpoint("192.0.2.1", undefined), endpoint(ip, { kind: "Pod", name: "web" })],
};

function proxyServer(upstreamResponse: Partial<RelayedResponse> = {}) {
  const sent: RelayedRequest[] = [];
  const relay = {
    send: async (request: RelayedRequest): Promise<RelayedResponse> => {
      sent.push(request);
      return { status: 200, headers: new Headers(), body: null, ...upstreamResponse };
    },
  };
  const server = testServer({ relay });
  server.core.respond = ({ verb, resource: { plural }, name = "" }) => {
    const objects: Record<string, unknown> = {
      "pods/web": webPod,
      "services/web": service,
      "endpointslices/": { items: [slice] },
    };
    const object = objects[`${plural}/${verb === "list" ? "" : name}`];
    if (object === undefined) throw notFound({ group: "", plural }, name);
    return { code: 200, object, warnings: [] };
  };
  return { ...server, sent };
}
const namespacePath = "/api/v1/namespaces/default";

test("the target name in a proxy URL may include a scheme and a port", () => {
  expect(parseProxyName("web")).toEqual({ scheme: "http", name: "web", port: "" });
  expect(parseProxyName("web:http")).toEqual({ scheme: "http", name: "web", port: "http" });
  expect(parseProxyName("https:web:")).toEqual({ scheme: "https", name: "web", port: "" });
  for (const wrong of ["ftp:web:1", "", ":80", "a:b:c:d"]) expect(parseProxyName(wrong)).toBeUndefined();
});

test.each([
  [`${namespacePath}/pods/web/proxy/a%2Fb/?c=d`, `http://${ip}:8080/a%2Fb/?c=d`],
  [`${namespacePath}/pods/https:web:9443/proxy/`, `https://${ip}:9443/`],
  [`${namespacePath}/services/web:http/proxy/x`, `http://${ip}:8080/x`],
  [`${namespacePath}/services/https:web:443/proxy/x`, `https://${ip}:8443/x`],
])("%s is forwarded to %s", async (path, url) => {
  const { fetch, sent } = proxyServer();
  const response = await fetch(path, {
    method: "DELETE",
    headers: { "x-own": "1", connection: "x-hop", "x-hop": "1" },
  });
  expect(response.status).toBe(200);
  expect(sent[0]).toMatchObject({ url, method: "DELETE" });
  const headers = Object.fromEntries(sent[0]?.headers ?? []);
  expect(headers).toMatchObject({ "x-own": "1", "x-forwarded-for": "127.0.0.1" });
  // The administrator's token must not reach the pod.
  for (const name of ["authorization", "x-hop", "connection"]) expect(headers[name]).toBeUndefined();
});

test("a GET or HEAD for a path that ends in /proxy is redirected to /proxy/", async () => {
  const { fetch, sent } = proxyServer();
  for (const method of ["GET", "HEAD"]) {
    const response = await fetch(`${namespacePath}/pods/web/proxy?a=b`, { method });
    expect([response.status, response.headers.get("location")]).toEqual([301, `${namespacePath}/pods/web/proxy/?a=b`]);
  }
  expect((await fetch(`${namespacePath}/pods/web/proxy?a=b`, { method: "POST" })).status).toBe(200);
  expect(sent).toMatchObject([{ url: `http://${ip}:8080/?a=b`, method: "POST" }]);
});

test.each([
  [`${namespacePath}/pods/ftp:web:1/proxy/`, 400, 'invalid pod request "ftp:web:1"'],
  [`${namespacePath}/pods/gone/proxy/`, 404, 'pods "gone" not found'],
  [`${namespacePath}/services/web:81/proxy/`, 503, 'no service port 81 found for service "web"'],
  [`${namespacePath}/services/web:other/proxy/`, 503, 'no endpoints available for service "web"'],
])("%s is rejected with %i", async (path, code, message) => {
  const response = await proxyServer().fetch(path);
  expect(response.status).toBe(code);
  expect((await response.json()).message).toBe(message);
});

test.each([
  "127.0.0.1",
  "0:0:0:0:0:0:0:1",
  "::ffff:127.0.0.1",
  "::ffff:a9fe:a9fe",
  "FE80::1",
  "2130706433",
  "localhost",
])("a pod with the host-local or invalid address %s is not proxied", async (podIP) => {
  const server = proxyServer();
  server.core.respond = () => ({ code: 200, object: pod("web", { status: { podIP } }), warnings: [] });
  const response = await server.fetch(`${namespacePath}/pods/web:6444/proxy/`);
  expect([response.status, (await response.json()).message]).toEqual([400, "address not allowed"]);
});

test("absolute redirects and links are rewritten to stay under the proxy path", async () => {
  const prefix = `${namespacePath}/pods/web/proxy`;
  const context = { prefix, upstreamHost: `${ip}:8080`, requestHost: "localhost:6443" };
  expect(rewriteLink("/a/?b=c#d", context)).toBe(`${prefix}/a/?b=c#d`);
  expect(rewriteLink(`http://${ip}:8080/a`, context)).toBe(`${prefix}/a`);
  expect(rewriteLink("https://localhost:6443/a", context)).toBe(`${prefix}/a`);
  for (const unchangedLink of ["a/b", "https://example.com/a", "//example.com/a", `${prefix}/a`, "#x", "mailto:a@b.c"])
    expect(rewriteLink(unchangedLink, context)).toBe(unchangedLink);

  const redirectingServer = proxyServer({ status: 302, headers: new Headers({ location: "/login" }) });
  const response = await redirectingServer.fetch(`${prefix}/`);
  expect([response.status, response.headers.get("location")]).toEqual([302, `${prefix}/login`]);

  const html =
    '<!doctype html><a class=x href="/a?b&amp;c">Ünï</a><img src=/i.png><script>"<a href=\'/no\'>"</script><a href=rel>';
  const headers = new Headers({ "content-type": "text/html; charset=utf-8", "content-length": "1" });
  const page = await proxyServer({ headers, body: new Response(html).body }).fetch(`${prefix}/`);
  expect(await page.text()).toBe(
    html.replace('class=x href="/a', `class="x" href="${prefix}/a`).replace("src=/i.png", `src="${prefix}/i.png"`),
  );
});

test("the pod's 101 Switching Protocols response is passed through to the client", async () => {
  const upgradedConnection = { input: (async function* () {})(), write: async () => {}, end() {}, close() {} };
  const headers = new Headers({ upgrade: "websocket", connection: "Upgrade", "sec-websocket-accept": "x" });
  const { upgrade, sent } = proxyServer({ status: 101, headers, upgradedConnection });
  const result = await upgrade(`${namespacePath}/pods/web/proxy/ws`, {
    connection: "Upgrade",
    "sec-websocket-protocol": "base64url.bearer.authorization.k8s.io.YWRtaW4, chat",
  });
  if (!("upgradeHeaders" in result)) throw new Error("it was not switched");
  expect(result.upgradeHeaders.get("sec-websocket-accept")).toBe("x");
  expect(sent[0]?.headers.get("upgrade")).toBe("websocket");
  expect(sent[0]?.headers.get("sec-websocket-protocol")?.trim()).toBe("chat");
});

test("nodes/proxy forwards to the node's kubelet", async () => {
  const notImplemented = () => Promise.reject(new Error("not used here"));
  const server = testServer({
    kubelets: () => ({
      logs: notImplemented,
      exec: notImplemented,
      attach: notImplemented,
      portForward: notImplemented,
      serve: async (method, path) => new Response(`${method} ${path}`),
    }),
  });
  expect(await (await server.fetch("/api/v1/nodes/n1/proxy/pods?a=b")).text()).toBe("GET /pods?a=b");
});

test("a GET with a body is rejected", async () => {
  const { fetch, sent } = proxyServer();
  for (const headers of [{ "content-length": "5" }, { "transfer-encoding": "chunked" }]) {
    const response = await fetch(`${namespacePath}/pods/web/proxy/x`, { headers });
    expect([response.status, (await response.json()).message]).toEqual([
      400,
      "a GET request with a body cannot be proxied: send it as a POST",
    ]);
  }
  expect(sent).toBeEmpty();
});
