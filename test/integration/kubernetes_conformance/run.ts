/** Starts the cluster and runs the suite against it, in the enclosure: `bun run.ts REPORTS`. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { Cluster, registry } from "./cluster.ts";
import { assertNoWayOut } from "./enclosure.ts";
import { Plan } from "./plan.ts";
import { programPath } from "./programs.ts";

const reports = process.argv[2] ?? "";
const plan = Plan.parse(JSON.parse(readFileSync(join(reports, "plan.json"), "utf8")));
const cluster = new Cluster();

/** Writes the suite's own setting for clusters without Internet access. */
function writeRegistryList(): string {
  const names = "promoterE2e buildImage invalid gcEtcd gc sigStorage private dockerLibrary cloudProviderGcp".split(" ");
  const path = "/run/registries.yaml";
  writeFileSync(path, names.map((name) => `${name}Registry: ${registry}\n`).join(""));
  return path;
}

function saveNodeLogs(): void {
  for (const host of cluster.hosts) writeFileSync(join(reports, `${host.name}.log`), host.nodeLog());
}

async function runSuite(host: DockerInNamespace): Promise<void> {
  const kubeconfig = join(host.directory, "data", "kubeconfig.yaml");
  const ginkgo = [
    ...[programPath("ginkgo"), "--no-color", "-v", "--silence-skips", "--timeout=12h", ...plan.ginkgoFlags],
    ...[`--output-dir=${reports}`, "--json-report=report.json", "--junit-report=junit.xml"],
  ];
  const suite = [
    ...[programPath("e2e.test"), "--", "--provider=skeleton", `--num-nodes=${cluster.hosts.length}`],
    ...[`--kubeconfig=${kubeconfig}`, `--kubectl-path=${programPath("kubectl")}`, "--disable-log-dump"],
  ];
  const log = openSync(join(reports, "suite.log"), "w");
  const child = spawn("nsenter", [`--net=/var/run/netns/${host.name}`, ...ginkgo, ...suite], {
    env: {
      PATH: `${programPath("")}:${process.env.PATH}`,
      HOME: host.directory,
      KUBECONFIG: kubeconfig,
      KUBE_TEST_REPO_LIST: writeRegistryList(),
    },
    stdio: ["ignore", log, log],
  });
  await once(child, "exit");
}

await assertNoWayOut();
setInterval(saveNodeLogs, 10_000);
try {
  await cluster.start(plan.threeServers);
  const host = await cluster.entry(plan.threeServers);
  console.log(`Running the suite through ${host.name}; the leader is ${await cluster.leader()}`);
  await runSuite(host);
  if (plan.threeServers) console.log(`The leader is now ${await cluster.leader()}`);
} finally {
  saveNodeLogs();
  await cluster.destroy();
}
// The registry and the resolver exit with the enclosure.
process.exit(0);
