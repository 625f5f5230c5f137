/**
 * Runs the Gateway API's conformance suite against dist/wherry, on one node in its own network namespace. It needs
 * root, Docker and Go 1.27, and is run by hand: `bun run gateway-conformance [FLAGS]`. FLAGS go to the suite, for
 * example `-run-test TCPRouteWeightedRouting`. The suite is built once for each version. Its binary, log and report are
 * in $GATEWAY_SUITE_DIR.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { must } from "../e2e/support/command.ts";
import { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";

const modules = {
  api: "sigs.k8s.io/gateway-api@v1.7.1",
  "api/conformance": "sigs.k8s.io/gateway-api/conformance@v1.7.0",
  images: "sigs.k8s.io/gateway-api-conformance-images@v0.2.0",
};
/** The suite's manifests use both tags. The newer echo server also works for the tests that use the older tag. */
const images = ["v0.1.0", "v0.2.0"].map((tag) => `registry.k8s.io/gateway-api/conformance/echo-basic:${tag}`);
const profiles = ["HTTP", "GRPC", "TLS", "TCP", "UDP"].map((name) => `GATEWAY-${name}`);
/** Wherry is no service mesh, and does not answer misdirected requests with 421. */
const allowedSkips = /^(Mesh|HTTPRouteHTTPSListenerDetectMisdirectedRequests$)/;

const directory = process.env.GATEWAY_SUITE_DIR ?? join(tmpdir(), "wherry-gateway-conformance");
const [suite, echo] = [join(directory, "conformance.test"), join(directory, "echo-basic")];
const goOptions = { timeoutMs: 3_600_000, env: { CGO_ENABLED: "0" } };

async function build(): Promise<void> {
  const cache = (await must("go", ["env", "GOMODCACHE"])).trim();
  for (const name of Object.keys(modules)) rmSync(join(directory, name), { recursive: true, force: true });
  for (const [name, module] of Object.entries(modules)) {
    await must("go", ["-C", directory, "mod", "download", module], goOptions);
    const copy = join(directory, name);
    cpSync(join(cache, module), copy, { recursive: true });
    rmSync(join(copy, "go.work"), { force: true });
  }
  await must("go", ["-C", join(directory, "api/conformance"), "test", "-mod=mod", "-c", "-o", suite, "."], goOptions);
  await must("go", ["-C", join(directory, "images"), "build", "-o", echo, "./echo-basic"], goOptions);
}

async function loadEchoImage(host: DockerInNamespace): Promise<void> {
  const archive = join(host.directory, "echo.tar");
  await must("tar", ["-C", directory, "-cf", archive, "echo-basic"]);
  const settings = ["--change", 'ENTRYPOINT ["/echo-basic"]', "--change", "USER 65532"];
  for (const image of images)
    await must("docker", ["-H", `unix://${host.socket}`, "import", ...settings, archive, image], goOptions);
}

async function runSuite(host: DockerInNamespace): Promise<number> {
  const log = join(directory, "suite.log");
  const flags = [
    ...["-test.v", "-test.run", "^TestConformance$", "-test.timeout", "2h", "-gateway-class", "wherry"],
    ...["-conformance-profiles", profiles.join(), "-report-output", join(directory, "report.yaml")],
    ...["-usable-address", "192.0.2.199", "-unusable-address", "198.51.100.1", "-cleanup-base-resources=false"],
    ...["-organization", "wherry", "-project", "wherry", "-version", "dev"],
    ...["-url", "https://example.com/wherry", "-contact", "nobody@example.com"],
    // The built-in definitions are not listed as CRDs.
    "-allow-crds-mismatch",
    ...process.argv.slice(2),
  ];
  console.log(`Running the suite; its log is ${log}`);
  const output = openSync(log, "w");
  const child = spawn("nsenter", [`--net=/var/run/netns/${host.name}`, suite, ...flags], {
    env: { PATH: process.env.PATH, KUBECONFIG: join(host.directory, "data", "kubeconfig.yaml") },
    stdio: ["ignore", output, output],
  });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill());
  await once(child, "exit");
  const results = [...readFileSync(log, "utf8").matchAll(/^ {4}--- (PASS|FAIL|SKIP): TestConformance\/(\w+)/gm)];
  for (const [result, tests] of Map.groupBy(results, ([, result]) => result))
    console.log(
      `${result}: ${tests.length}${result === "PASS" ? "" : ` (${tests.map(([, , name]) => name).join(", ")})`}`,
    );
  // Flags can select tests, and the suite then skips the others.
  const isComplete = process.argv.length === 2;
  const skipped = results.filter(
    ([, result, name = ""]) => isComplete && result === "SKIP" && !allowedSkips.test(name),
  );
  for (const [, , name] of skipped) console.log(`FAILED: ${name} was skipped`);
  const hasPassedAny = results.some(([, result]) => result === "PASS");
  if (!hasPassedAny) console.log(`FAILED: ${log} shows no test that passed`);
  return skipped.length > 0 || !hasPassedAny ? 1 : (child.exitCode ?? 1);
}

mkdirSync(directory, { recursive: true });
const [versionsPath, versions] = [join(directory, "versions"), Object.values(modules).join("\n")];
if (![suite, echo, versionsPath].every(existsSync) || readFileSync(versionsPath, "utf8") !== versions) {
  rmSync(versionsPath, { force: true });
  await build();
  writeFileSync(versionsPath, versions);
}
const host = await DockerInNamespace.create("gateway-suite");
try {
  await host.startDocker();
  await loadEchoImage(host);
  await host.startNode({ flags: ["--load-balancer-pool", "192.0.2.100-192.0.2.199"], timeoutMs: 180_000 });
  process.exitCode = await runSuite(host);
} finally {
  writeFileSync(join(directory, "node.log"), host.nodeLog());
  await host.destroy();
}
