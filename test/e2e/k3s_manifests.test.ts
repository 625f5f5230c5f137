/** Starts a fresh host with k3s-style files in its manifests directory, and compares its responses with Traefik's. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { htpasswd } from "../../src/proxy/dataplane/http/routing/ingress_fixture.test_support.ts";
import { traefikBinary, withTraefik } from "../integration/traefik/real_traefik.ts";
import { eventually, must } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { executable, stockKubectl } from "./support/node_under_test.ts";

setDefaultTimeout(300_000);

const pages: Readonly<Record<string, string>> = { "/": "welcome", "/report.txt": "report" };
const middlewares = {
  strip: { stripPrefix: { prefixes: ["/admin", "/office", "/vpn"] } },
  office: { ipAllowList: { sourceRange: ["127.0.0.0/8"] } },
  vpn: { ipAllowList: { sourceRange: ["198.51.100.0/24"] } },
  frame: { headers: { frameDeny: true } },
  moved: {
    redirectRegex: { regex: "^http://shop.test/old/(.*)", replacement: "http://shop.test/$1", permanent: true },
  },
};
const routers = Object.entries({
  "/": ["moved", "frame"],
  "/admin": ["frame", "login", "strip"],
  "/office": ["office", "strip"],
  "/vpn": ["vpn", "frame", "strip"],
}).map(([path, names]) => ({ rule: `Host(\`shop.test\`) && PathPrefix(\`${path}\`)`, names }));

const traefikObject = (kind: string, name: string, spec: object) => ({
  apiVersion: "traefik.io/v1alpha1",
  kind,
  metadata: { name },
  spec,
});
const documents = (...objects: object[]) => objects.map((object) => JSON.stringify(object)).join("\n---\n");
const files = {
  "namespace.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}",
  "shop/kustomization.yaml": `namespace: shop
resources: [app.yaml, routes.yaml]
secretGenerator: [{name: users, files: [users], options: {disableNameSuffixHash: true}}]`,
  "shop/users": htpasswd,
  "shop/app.yaml": `
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: pages}, spec: {storageClassName: local-path, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: pages, persistentVolumeClaim: {claimName: pages}}]
      containers:
        - name: web
          image: busybox:latest
          imagePullPolicy: Never
          command: [sh, -c, "cd /www; printf welcome >index.html; printf report >report.txt; exec httpd -f -p 8080"]
          volumeMounts: [{name: pages, mountPath: /www}]`,
  "shop/routes.yaml": documents(
    ...Object.entries({ ...middlewares, login: { basicAuth: { secret: "users" } } }).map(([name, spec]) =>
      traefikObject("Middleware", name, spec),
    ),
    traefikObject("IngressRoute", "shop", {
      entryPoints: ["web"],
      routes: routers.map(({ rule, names }) => ({
        kind: "Rule",
        match: rule,
        middlewares: names.map((name) => ({ name })),
        services: [{ name: "web", port: 80 }],
      })),
    }),
  ),
};

/** A path and a login, and the response as "STATUS X-FRAME-OPTIONS LOCATION BODY". */
const visits = [
  ["/", "", "200 DENY  welcome"],
  ["/old/report.txt", "", "301  http://shop.test/report.txt "],
  ["/admin/report.txt", "", "401 DENY  "],
  ["/admin/report.txt", "ann:wrong", "401 DENY  "],
  ["/admin/report.txt", "ann:secret", "200 DENY  report"],
  ["/admin", "ann:secret", "200 DENY  welcome"],
  ["/office/../admin/report.txt", "", "401 DENY  "],
  ["/office/report.txt", "", "200   report"],
  ["/vpn/report.txt", "", "403   "],
] as const;

async function responses(curl: (...args: string[]) => Promise<string>, port: number): Promise<string[]> {
  const results: string[] = [];
  for (const [path, login] of visits) {
    const options = ["-si", "--noproxy", "*", "--path-as-is", "-H", "Host: shop.test", ...(login ? ["-u", login] : [])];
    const [head = "", body = ""] = (await curl(...options, `http://127.0.0.1:${port}${path}`)).split("\r\n\r\n");
    const header = (name: string) => new RegExp(`^${name}: (.*)`, "im").exec(head)?.[1] ?? "";
    const status = head.split(" ")[1];
    results.push(`${status} ${header("x-frame-options")} ${header("location")} ${status === "200" ? body.trim() : ""}`);
  }
  return results;
}

let host: DockerInNamespace;
const fromWherry = () => responses((...args) => host.inside("curl", ...args), 80);

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-k3s");
  await host.startDocker();
  await host.importImage("busybox:latest");
  for (const [name, text] of Object.entries(files)) {
    const path = join(host.directory, "data/server/manifests", name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, text);
  }
  await symlink(await stockKubectl(), join(host.directory, "kubectl"));
  await host.startNode({ program: ["env", `PATH=${host.directory}:${process.env.PATH}`, executable] });
  await eventually("the front page", async () => (await fromWherry())[0]?.startsWith("200"), 120_000);
});
afterAll(() => host?.destroy());

test("the manifests are served with their protections, without any command", async () => {
  expect(await fromWherry()).toEqual(visits.map(([, , expected]) => expected));
});

test.skipIf(traefikBinary === null)("Traefik gives the same responses (needs traefik)", async () => {
  const fetch = ({ url }: Request) => new Response(pages[new URL(url).pathname] ?? "missing");
  using backend = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  const configuration = {
    routers: Object.fromEntries(
      routers.map(({ rule, names }, at) => [`r${at}`, { rule, middlewares: names, service: "web" }]),
    ),
    middlewares: { ...middlewares, login: { basicAuth: { users: [htpasswd.trim()] } } },
    ports: { web: backend.port ?? 0 },
  };
  const fromTraefik = await withTraefik(configuration, (port) => responses((...args) => must("curl", args), port));
  expect(await fromWherry()).toEqual(fromTraefik);
});
