/**
 * Modules load on demand, so one may work only because another was loaded before it, and one that fails to load stays
 * broken until the process ends. Other tests miss both, because their processes have loaded nearly everything.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { basename, join } from "node:path";
import { runTasks } from "../../scripts/test_runner/processes.ts";
import { type Route, routes } from "../../src/registry/routes.ts";
import { capture, eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";

setDefaultTimeout(180_000);

let host: DockerInNamespace | undefined;
afterAll(() => host?.destroy(), 120_000);

test("each module that the executable loads on demand loads alone", async () => {
  const imports = readFileSync(executable, "latin1").matchAll(/\bimport\("(\/\$bunfs\/[^"]+)"\)/g);
  const modules = [...new Set(imports.map(([, path = ""]) => path))];
  // The pattern must still match what the bundler writes.
  expect(modules.length).toBeGreaterThan(300);
  const failures: string[] = [];
  const load = async (path: string) => {
    const env = { BUN_OPTIONS: "--preload=./load_module.ts", MODULE: path };
    const cwd = join(import.meta.dirname, "programs");
    const { stdout, stderr } = await capture(executable, ["--help"], { env, cwd });
    if (stdout !== "loaded\n")
      failures.push(`${basename(path)}: ${/^\w*error: .*/im.exec(stderr) ?? stderr.slice(-500)}`);
  };
  await runTasks(
    modules.map((path) => () => load(path)),
    availableParallelism(),
  );
  expect(failures).toEqual([]);
});

/** Calls a route as the console's page would before a sign-in, and returns the status, or 0 without an answer. */
async function statusOf(server: DockerInNamespace, { method, path }: Route): Promise<number> {
  const origin = "https://localhost:6443";
  const url = origin + path.replace(":file", "app.js").replace(/:\w+|\*/g, "absent");
  // Over HTTP/2, curl 7.88 can hang if the response arrives before it has sent the body.
  const request = ["--http1.1", "-X", method, ...(method === "GET" ? [] : ["--json", "{}"])];
  const flags = ["-sSk", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "-H", `Origin: ${origin}`];
  return Number((await server.client("curl", [...flags, ...request, url])).stdout);
}

test("a restarted server answers each route that needs no login, and then still issues a certificate", async () => {
  const server = await DockerInNamespace.create("wherry-fresh");
  host = server;
  await server.startDocker();
  // Only the first start issues the server's own certificates, which loads the issuer.
  await server.startNode();
  await server.stopNode("SIGTERM");
  await server.startNode();

  const failures: string[] = [];
  for (const route of routes.filter(({ callers }) => callers === "anyone")) {
    const status = await statusOf(server, route);
    // A route that needs nothing must get as far as its work. It may be turned off, as OIDC is.
    const isAnswered = route.requires === "Nothing" ? status < 400 || status === 404 : status < 500;
    if (status === 0 || !isAnswered) failures.push(`${route.method} ${route.path}: ${status}`);
  }
  expect(failures).toEqual([]);

  const domain = "console.example.test";
  await server.wherry("console", "--host", domain, "--tls", "internal");
  const authority = join(server.directory, "authority.crt");
  const visit = async () => {
    await Bun.write(authority, (await server.wherry("certificate", "authority")).stdout);
    const flags = ["-sS", "--noproxy", "*", "--cacert", authority, "--resolve", `${domain}:443:127.0.0.1`];
    return server.inside("curl", ...flags, `https://${domain}/console/`);
  };
  expect(await eventually(`a certificate for ${domain}`, visit)).toContain("/console/app.js");
});
