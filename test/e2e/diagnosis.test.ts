/**
 * Tests `wherry why` and `wherry doctor` against real faults, on two servers with Docker and a witness. WHERRY_SHOW=1
 * prints their output.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { must } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";
import { SshdAndRegistry } from "./support/sshd_and_registry.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

let network: TestNetwork;
let services: SshdAndRegistry;
let first: DockerInNamespace;
let second: DockerInNamespace;
let third: DockerInNamespace;
let operator: UserShell;
let joinFlags: string[];

const show = (text: string) => process.env.WHERRY_SHOW && console.log(text);
const broken = join(import.meta.dirname, "..", "fixtures", "broken_applications.yaml");

beforeAll(async () => {
  network = await TestNetwork.create("wherry-dock");
  services = await SshdAndRegistry.create();
  first = await DockerInNamespace.create("wherry-d1", { address: "192.0.2.11", network });
  second = await DockerInNamespace.create("wherry-d2", { address: "192.0.2.12", network });
  third = await DockerInNamespace.create("wherry-d3", { address: "192.0.2.13", network });
  // A small file system that a test can fill.
  await must("mount", [
    "-t",
    "tmpfs",
    "-o",
    "size=400m,nr_inodes=5000,mode=700",
    "disk",
    join(first.directory, "data"),
  ]);
  await Promise.all([first.startDocker(), second.startDocker()]);
  operator = await UserShell.at(first);
  await Promise.all([first.importImage("busybox:1.36"), second.importImage("busybox:1.36"), operator.startNode()]);
  await services.registry(operator, 5000);
  joinFlags = ["--server", "https://192.0.2.11:6443", "--token", (await operator.run("wherry token create")).trim()];
  await (await UserShell.at(second)).startNode(joinFlags);
  await operator.run(`wherry apply -f ${broken}`);
}, 900_000);

afterAll(async () => {
  await services?.destroy();
  await Promise.all([first, second, third].map((host) => host?.destroy()));
  await network?.destroy();
}, 400_000);

/** Waits until `wherry why` reports `cause`, which may be wrapped at any space. Resolves to the suggested command. */
async function why(target: string, cause: string): Promise<string> {
  const text = await operator.until(`wherry why ${target}`, new RegExp(`Why: ${cause}`.replaceAll(" ", "\\s+")));
  show(text);
  return text.trimEnd().split("\n").at(-1)?.trim() ?? "";
}

/** Waits until `wherry doctor` reports the finding with its risk. */
async function expectFinding(finding: string): Promise<void> {
  const pattern = `^(HIGH|MEDIUM|LOW) ${finding}[\\s\\S]*?Risk: `.replaceAll(" ", "\\s+");
  await operator.until("wherry doctor", new RegExp(pattern, "m"));
}

describe("why names the cause", () => {
  const cases = [
    ["wrong-image", "The image 127.0.0.1:5000/shop:typo of the container main does not exist", "wherry set image"],
    ["no-secret", "The Secret database, which the container main needs, does not exist", "--from-literal=password="],
    ["hungry", "The container main exceeded its memory limit of 16Mi", "--limits=memory=32Mi"],
    ["unwell", "The readiness probe of the container main \\(GET /healthz on port 80\\) is failing", "wherry edit"],
    ["full", "The container main has no space left in its volume scratch", "wherry edit deployment/full"],
    ["unclaimed", "The PVC data requests the StorageClass fast, which does not exist", "wherry delete pvc data"],
  ] as const;
  for (const [name, cause, remedy] of cases) test(name, async () => expect(await why(name, cause)).toContain(remedy));

  const fixable = [
    ["service/nobody", "The Service nobody has no endpoints"],
    ["service/deaf", "The Service deaf targets port 8080, but its pods do not listen on that port"],
    ["crowd -n small", "The quota few is exhausted"],
  ] as const;
  for (const [object, cause] of fixable)
    test(`${object}, and the suggested command fixes it`, async () => {
      await operator.run(await why(object, cause));
      await operator.until(`wherry why ${object}`, "No problems found.");
    });
});

describe("doctor finds", () => {
  test("a cluster without backups, and one that the loss of either server would stop", async () => {
    await expectFinding("the cluster is not backed up");
    await expectFinding("the cluster has an even number of voting members \\(2\\)");
    const witness = [executable, "witness", "--data-dir", join(third.directory, "data"), ...joinFlags];
    await services.listening(await UserShell.at(third), 2380, witness);
    await operator.until("wherry doctor", /^(?![\s\S]*even\s+number\s+of\s+voting)[\s\S]*Checked the cluster/);
  });

  test("an expiring certificate, a port conflict and a nearly full disk", async () => {
    const pki = realPki(realClock, realRandom);
    const soon = await pki.issue(await pki.createCa("test", 1), {
      commonName: "soon",
      usages: ["server"],
      validDays: 5,
    });
    await Bun.write(join(first.directory, "soon.crt"), soon.certificatePem);
    await Bun.write(join(first.directory, "soon.key"), soon.privateKeyPem);
    await operator.run("docker run --detach --name squatter --network host busybox:1.36 httpd -f -p 8099");
    await operator.run(`wherry create secret tls soon --cert soon.crt --key soon.key
      wherry expose deployment deaf --name wanted --type LoadBalancer --port 8099 --target-port 80
      fallocate -l $(( $(df -B1 --output=avail data | tail -1) - 50000000 )) data/ballast
      mkdir data/crumbs; seq $(( $(df --output=iavail data | tail -1) - 400 )) | (cd data/crumbs; xargs touch)`);
    await expectFinding("the certificate in the Secret default/soon expires on");
    await expectFinding("httpd is listening on port 8099");
    await expectFinding("the disk of \\S+ is 8\\d % full");
    await expectFinding("the disk of \\S+ has only \\d+ free inodes");
    show((await operator.try("wherry doctor")).stdout);
    await operator.run("rm -r data/ballast data/crumbs; docker rm --force squatter");
  });

  test("a cordoned node, and --fix prompts before it runs the command that fixes it", async () => {
    await operator.run("wherry cordon wherry-d2");
    await expectFinding("the server wherry-d2 is cordoned");
    const { stdout } = await operator.runOnTerminal("wherry doctor --fix", "no\n".repeat(8));
    expect(stdout).toMatch(/wherry uncordon wherry-d2\s+Run it\?/);
    expect(await operator.run("wherry uncordon wherry-d2")).toContain("wherry-d2 uncordoned");
  });
});

test("the bundle reports failures, and leaks no secret from Secrets, settings, arguments, logs, probes or hooks", async () => {
  await operator.until("wherry events", "oar-in-a-probe");
  await operator.until("wherry events", "FailedPostStartHook");
  await operator.try("wherry doctor --bundle report.txt");
  const report = await operator.run("cat report.txt");
  for (const expected of ["default/hungry-", "OOMKilled", "Unhealthy", "FailedPostStartHook", "shop:typo"])
    expect(report).toContain(expected);
  const token = (await operator.run("sed -n 's/ *token: //p' data/kubeconfig.yaml")).trim().replaceAll('"', "");
  for (const secret of ["oar-in-", btoa("oar-in-a-secret"), token, joinFlags.at(-1) ?? "", "PRIVATE KEY"])
    expect(report).not.toContain(secret);
});

test("status --watch shows the cluster and its failures on one screen, follows a change, and quits on q", async () => {
  const typing = `(until grep -q default/unwell screen; do sleep 0.5; done; wherry create deployment newcomer --image=Wrong >&2
    until grep -q default/newcomer screen; do sleep 0.5; done; printf q)`;
  await operator.run(`wherry delete deployments leaky leaky-hook full no-secret; touch screen
    ${typing} | script -qfec 'stty rows 50 cols 120; wherry status --watch' screen`);
  expect(await operator.run("cat screen")).toMatch(/API: +ready/);
});

test("why reports a deleted application's exit and last log lines, even without events and after a server restart", async () => {
  await operator.run("wherry delete deployment hungry");
  await operator.until("wherry get pods -l app=hungry -o name", /^$/);
  await first.stopNode("SIGTERM");
  await operator.startNode();
  await operator.until("wherry delete events --all --wait=false", "deleted");
  show(await operator.until("wherry why hungry", /killed for lack of memory[\s\S]*reading the catalogue/));
});

test("why and doctor both report an unreachable server", async () => {
  await operator.run("wherry rollout status deployment/far");
  await network.setLink(second.name, "down");
  await why("far", "The node wherry-d2 is unreachable");
  expect(await operator.run("wherry why far")).not.toContain("main: ready");
  await why("node/wherry-d2", "The node wherry-d2 is unreachable");
  await expectFinding("wherry-d2 is unreachable");
  await expectFinding("the server wherry-d2 is not ready");
  show((await operator.try("wherry doctor")).stdout);
});

test("doctor reports that Docker and the API server are down", async () => {
  await first.stopNode("SIGTERM");
  await operator.run("docker ps --quiet | xargs docker kill || true");
  await first.stopDocker();
  operator = operator.with({ WHERRY_DATA_DIR: join(first.directory, "data") });
  await expectFinding("Docker is not responding");
  await expectFinding("the API server is not responding");
  show((await operator.try("wherry doctor")).stdout);
  await first.startDocker();
});
