/**
 * Runs nginx with the configuration that ingress-nginx would generate for one host. The parts that ingress-nginx
 * implements in Lua (HTTPS redirects, cookie affinity, canaries) are not modelled.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { host, htpasswd, send, type TestRequest, type TestResponse } from "../ingress_fixture.test_support.ts";

export const nginxBinary = Bun.which("nginx") ?? ["/usr/sbin/nginx"].find(existsSync);

/** An Ingress with one rule. */
export interface TestIngress {
  readonly service: string;
  readonly path: string;
  readonly type: "Exact" | "Prefix" | "ImplementationSpecific";
  readonly annotations: Readonly<Record<string, string>>;
}

const quoted = (text: string) => `"${text.replace(/["\\]/g, "\\$&")}"`;
const hasRewrite = ({ path, annotations }: TestIngress) => (annotations["rewrite-target"] ?? path) !== path;
export const usesRegex = (ingress: TestIngress) => hasRewrite(ingress) || ingress.annotations["use-regex"] === "true";

function corsDirectives({ annotations }: TestIngress): string[] {
  if (annotations["enable-cors"] !== "true") return [];
  const option = (name: string, fallback = "") => annotations[`cors-${name}`] ?? fallback;
  const origins = option("allow-origin", "*").split(/, */);
  const patterns = origins.map((origin) => origin.replaceAll(".", "\\.").replace("*", "[A-Za-z0-9-]+"));
  const headers = Object.entries({
    "Allow-Origin": "$allowed_origin",
    "Allow-Credentials": option("allow-credentials", "true") === "true" ? "true" : "",
    "Allow-Methods": option("allow-methods", "GET, PUT, POST, DELETE, PATCH, OPTIONS"),
    "Allow-Headers": option(
      "allow-headers",
      "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization",
    ),
    "Expose-Headers": option("expose-headers"),
    "Max-Age": option("max-age", "1728000"),
  }).map(([name, value]) => `add_header Access-Control-${name} "${value}" always;`);
  return [
    'set $allowed_origin ""; set $cors "";',
    origins.includes("*")
      ? "set $allowed_origin *; set $cors yes;"
      : `if ($http_origin ~* "(${patterns.join("|")})$") { set $allowed_origin $http_origin; set $cors yes; }`,
    "if ($request_method = OPTIONS) { set $cors preflight$cors; }",
    `if ($cors = yes) { ${headers.join(" ")} }`,
    `if ($cors = preflightyes) { ${headers.join(" ")} return 204; }`,
  ];
}

function locationDirectives(ingress: TestIngress, port: number, directory: string): string {
  const { annotations, path, service } = ingress;
  const ifSet = (name: string, directive: (value: string) => string) =>
    annotations[name] === undefined ? "" : directive(annotations[name]);
  const redirect = (kind: string, fallback: string) =>
    ifSet(`${kind}-redirect`, (url) => `return ${annotations[`${kind}-redirect-code`] ?? fallback} ${quoted(url)};`);
  return [
    `set $namespace shop; set $service_name ${service};`,
    ifSet("allowlist-source-range", (range) => `allow ${range}; deny all;`),
    ...corsDirectives(ingress),
    ifSet(
      "auth-type",
      () => `auth_basic x; auth_basic_user_file ${directory}/users; proxy_set_header Authorization "";`,
    ),
    `client_max_body_size ${annotations["proxy-body-size"] ?? "1m"};`,
    `proxy_set_header Host ${quoted(annotations["upstream-vhost"] ?? "$http_host")};`,
    "proxy_set_header X-Forwarded-Host $http_host; proxy_set_header X-Forwarded-Proto $scheme;",
    annotations["relative-redirects"] === "true" ? "absolute_redirect off;" : "",
    redirect("temporal", "302") || redirect("permanent", "301"),
    hasRewrite(ingress) ? ifSet("rewrite-target", (to) => `rewrite ${quoted(`(?i)${path}`)} ${quoted(to)} break;`) : "",
    hasRewrite(ingress)
      ? ifSet("x-forwarded-prefix", (prefix) => `proxy_set_header X-Forwarded-Prefix ${quoted(prefix)};`)
      : "",
    `proxy_pass http://127.0.0.1:${port}; proxy_redirect off;`,
  ].join("\n");
}

/**
 * Returns the nginx `location` selectors, longest path first. A Prefix path gets two locations: an exact match and a
 * match for its subpaths.
 */
function locationSelectors(ingresses: readonly TestIngress[]): [selector: string, ingress: TestIngress][] {
  const anyIngressUsesRegex = ingresses.some(usesRegex);
  const exactPaths = ingresses.filter(({ type }) => type === "Exact").map(({ path }) => path);
  const sorted = [...ingresses].sort((a, b) => b.path.length - a.path.length || (a.path > b.path ? -1 : 1));
  return sorted.flatMap((ingress) => {
    const { path, type } = ingress;
    const parts: [path: string, isExact: boolean][] = [];
    if (type !== "Prefix" || path === "/" || usesRegex(ingress)) parts.push([path, type === "Exact"]);
    else {
      parts.push([path.endsWith("/") ? path : `${path}/`, false]);
      if (!exactPaths.includes(path)) parts.push([path, true]);
    }
    return parts.map(([text, isExact]): [string, TestIngress] => [
      anyIngressUsesRegex ? `~* ${quoted(`^${text}`)}` : `${isExact ? "= " : ""}${quoted(text)}`,
      ingress,
    ]);
  });
}

function configuration(
  ingresses: readonly TestIngress[],
  portOf: (service: string) => number,
  directory: string,
): string {
  const listen = `listen unix:${directory}/socket;`;
  const locations = locationSelectors(ingresses).map(
    ([selector, ingress]) =>
      `location ${selector} {\n${locationDirectives(ingress, portOf(ingress.service), directory)}\n}`,
  );
  const appRoot = ingresses.map(({ annotations }) => annotations["app-root"]).find((path) => path !== undefined);
  const hasRoot = ingresses.some(({ path, type }) => path === "/" && type !== "Exact");
  const redirectsWww = ingresses.some(({ annotations }) => annotations["from-to-www-redirect"] === "true");
  const tempPathDirectives = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (moduleName) => `${moduleName}_temp_path ${directory};`,
  );
  return `daemon off; master_process off; pid ${directory}/pid; error_log stderr notice; events {}
http {
  access_log off; port_in_redirect off; proxy_http_version 1.1; ${tempPathDirectives.join(" ")}
  # A client on a Unix socket has no address for allow and deny to test.
  set_real_ip_from unix:; real_ip_header X-Test-Address;
  server { ${listen} return 404; }
  ${redirectsWww ? `server { ${listen} server_name www.${host}; return 308 $scheme://${host}$request_uri; }` : ""}
  server {
    ${listen} server_name ${host};
    ${appRoot === undefined ? "" : `if ($uri = /) { return 302 "$scheme://$http_host${appRoot}"; }`}
    ${locations.join("\n")}
    ${hasRoot ? "" : "location / { return 404; }"}
  }
}`;
}

export async function withNginx(
  ingresses: readonly TestIngress[],
  portOf: (service: string) => number,
  runTest: (send: (request: TestRequest) => Promise<TestResponse>) => Promise<void>,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "wherry-nginx-"));
  writeFileSync(join(directory, "users"), htpasswd);
  writeFileSync(join(directory, "nginx.conf"), configuration(ingresses, portOf, directory));
  const nginx = spawn(nginxBinary ?? "nginx", ["-e", "stderr", "-p", directory, "-c", "nginx.conf"]);
  const exited = once(nginx, "close");
  try {
    let log = "";
    await new Promise<void>((resolve, reject) => {
      nginx.stderr.on("data", (chunk) => {
        log += chunk;
        // nginx logs its resource limits after it has opened its sockets, so this log line means that it is ready.
        if (log.includes("getrlimit")) resolve();
      });
      exited.then(() => reject(new Error(`nginx exited: ${log}`)), reject);
    });
    const path = join(directory, "socket");
    await runTest((request) =>
      send({ path }, { ...request, headers: { ...request.headers, "x-test-address": "127.0.0.1" } }),
    );
  } finally {
    nginx.kill("SIGKILL");
    await exited;
    rmSync(directory, { recursive: true });
  }
}
