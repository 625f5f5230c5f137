/**
 * Tests how nodes get images: from a laptop over a real sshd, from other nodes, and from real registries. The two
 * servers and the laptop each have a Docker daemon.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { registryLogin, SshdAndRegistry } from "./support/sshd_and_registry.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

let network: TestNetwork;
let services: SshdAndRegistry;
const hosts: DockerInNamespace[] = [];
let first: UserShell;
let second: UserShell;
let laptop: UserShell;
let secondRegistry: { log(): Promise<string> };
const [publicRegistry, privateRegistry] = ["127.0.0.1:5000", "127.0.0.1:5001"];

async function startHost(name: string, address: string, extra = {}): Promise<UserShell> {
  const host = await DockerInNamespace.create(name, { address, network });
  hosts.push(host);
  await host.startDocker();
  return UserShell.at(host, extra);
}

beforeAll(async () => {
  network = await TestNetwork.create("wherry-quay");
  services = await SshdAndRegistry.create();
  [first, second, laptop] = await Promise.all([
    startHost("wherry-i1", "192.0.2.11"),
    startHost("wherry-i2", "192.0.2.12"),
    startHost("wherry-laptop", "192.0.2.20", { KUBECONFIG: "" }),
  ]);
  await Promise.all([laptop.host.importImage("busybox:1.36"), first.startNode()]);
  const token = (await first.run("wherry token create")).trim();
  await second.startNode(["--server", "https://192.0.2.11:6443", "--token", token]);
  await services.ssh(laptop, [first, second]);
  for (const shell of [laptop, first, second]) {
    secondRegistry = await services.registry(shell, 5000);
    await services.registry(shell, 5001, true);
  }
}, 900_000);

afterAll(async () => {
  await services?.destroy();
  await Promise.all(hosts.map((host) => host.destroy()));
  await network?.destroy();
}, 400_000);

/** Builds an image on the laptop. It adds one layer to `base`, with `text` in /edition. */
const build = (image: string, text: string, base = "busybox:1.36") =>
  laptop.run(
    `mkdir -p build; cd build; echo ${text} > edition; printf 'FROM ${base}\\nCOPY edition /\\n' > Dockerfile; docker build -q -t ${image} .`,
  );

/** Creates a pod that prints /edition and exits. */
function start(name: string, target: UserShell, image: string, imagePullPolicy = "IfNotPresent", extra = {}) {
  const containers = [{ name: "main", image, imagePullPolicy, command: ["cat", "/edition"] }];
  const spec = { nodeName: target.host.name, restartPolicy: "Never", containers, ...extra };
  const input = JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name }, spec });
  return first.run("wherry create -f -", { input });
}
const waitForLog = (pod: string, text: string) => first.until(`wherry logs ${pod}`, text);
const waitForEvent = (pod: string, text: string | RegExp) => first.until(`wherry events --for pod/${pod}`, text);

describe("a laptop", () => {
  test("connects over SSH, and keeps its existing kubeconfig contexts", async () => {
    await laptop.run("kubectl config set-context work --cluster=work");
    expect(await laptop.run("wherry connect skipper@192.0.2.11")).toContain("The API server is reachable.");
    expect(await laptop.run("kubectl config get-contexts -o name")).toBe("192.0.2.11\nwork\n");
    expect(await laptop.run("kubectl get nodes -o name")).toBe("node/wherry-i1\nnode/wherry-i2\n");
    expect(await laptop.run("stat -c %a .kube/config")).toBe("600\n");
  });

  test("pushes an image to every node, and later sends only the new layer", async () => {
    const sent = async () => Number(await laptop.run("awk '/uplink0/ { print $10 }' /proc/net/dev"));
    await build("shop:1", "one");
    expect((await laptop.run("wherry push shop:1")).match(/is on wherry-i\d: 2 of 2 layers sent/g)).toHaveLength(2);
    await build("shop:2", "two", "shop:1");
    const before = await sent();
    expect((await laptop.run("wherry push shop:2")).match(/is on wherry-i\d: 1 of 3 layers sent/g)).toHaveLength(2);
    // The base layer alone is larger than a megabyte.
    expect((await sent()) - before).toBeLessThan(500_000);
    await start("pushed", second, "shop:2", "Never");
    await waitForLog("pushed", "two");
  });

  test("has a login that a revocation ends, with the commands that it has left on another node", async () => {
    const overrides = JSON.stringify({ spec: { nodeName: second.host.name, terminationGracePeriodSeconds: 0 } });
    await first.run(`wherry run shell --image=shop:2 --overrides='${overrides}' -- sleep 600`);
    await first.run("wherry wait --for=condition=Ready pod/shell --timeout=60s");
    await laptop.run("wherry exec shell -- sh -c 'sleep 555 >/dev/null 2>&1 &'");
    expect(await first.run("wherry exec shell -- ps")).toContain("sleep 555");
    const { items } = JSON.parse(await first.run("wherry access list -o json"));
    await first.run(`wherry access revoke ${items[0].name}`);
    expect(await first.run("wherry exec shell -- ps")).not.toContain("sleep 555");
    await laptop.until("wherry get nodes 2>&1 || true", "To log in again, run: wherry connect");
    await laptop.run("wherry connect skipper@192.0.2.11");

    await laptop.run("wherry exec shell -- sh -c 'sleep 556 >/dev/null 2>&1 &'");
    await laptop.run("wherry connect skipper@192.0.2.11");
    expect(await first.run("wherry exec shell -- ps")).not.toContain("sleep 556");

    await laptop.run("cp .kube/config copy && wherry logout");
    expect(await laptop.run("cat .kube/config")).not.toContain("wherry-owner_");
    await laptop.until("wherry --kubeconfig copy get nodes 2>&1 || true", "login was revoked");
    await laptop.run("wherry connect skipper@192.0.2.11");
    await laptop.run("wherry delete pod shell");
  });

  test("imports an image archive, and shows progress on a terminal", async () => {
    await build("stick:1", "carried");
    await laptop.run("docker save -o stick.tar stick:1");
    const { stdout } = await laptop.runOnTerminal("wherry images import stick.tar", "");
    expect(stdout).toMatch(/wherry-i2: [\d.]+ of [\d.]+ MB/);
    expect(await second.run("docker image ls stick --format '{{.Tag}}'")).toBe("1\n");
    await laptop.until("wherry images list", /^stick:1 +[\d.]+ MB +wherry-i1,wherry-i2 +0$/m);
  });
});

describe("a node that lacks an image", () => {
  test("pulls it from another node", async () => {
    await build("only:1", "handed on");
    await laptop.run("wherry push only:1 --to skipper@192.0.2.11");
    await start("handed", second, "only:1");
    await waitForLog("handed", "handed on");
    await waitForEvent("handed", 'Successfully pulled image "only:1" from the node 192.0.2.11');
  });

  test("prefers another node to the registry, except with the pull policy Always", async () => {
    const image = `${publicRegistry}/public:1`;
    await build(image, "older");
    await laptop.run(`docker push ${image}`);
    await start("pulled", first, image);
    await waitForLog("pulled", "older");
    await build(image, "newer");
    await laptop.run(`docker push ${image}`);
    await start("taken", second, image);
    await waitForLog("taken", "older");
    expect(await secondRegistry.log()).not.toContain("/v2/public/");
    await start("always", second, image, "Always");
    await waitForLog("always", "newer");
    expect(await secondRegistry.log()).toContain("/v2/public/");
  });

  test("pulls a private image only from the registry, and only with the pull secret", async () => {
    const [image, { user, password }] = [`${privateRegistry}/private:1`, registryLogin];
    await build(image, "for members");
    await laptop.run(`docker login -u ${user} --password-stdin ${privateRegistry}; docker push ${image}`, {
      input: password,
    });
    await first.run(
      `wherry create secret docker-registry login --docker-server=${privateRegistry} --docker-username=${user} --docker-password=${password}`,
    );
    const withSecret = { imagePullSecrets: [{ name: "login" }] };
    await start("member", first, image, "IfNotPresent", withSecret);
    await waitForLog("member", "for members");
    await start("stranger", second, image);
    await waitForEvent("stranger", /Failed to pull image .*(no basic auth credentials|unauthorized)/);
    expect(await second.run(`docker image ls -q ${privateRegistry}/private`)).toBe("");
    await first.run("wherry delete pod stranger");
    await start("second-member", second, image, "IfNotPresent", withSecret);
    await waitForLog("second-member", "for members");
  });

  test("cannot pull it from another node by an ID prefix", async () => {
    await build("hidden:1", "by name only");
    await laptop.run("wherry push hidden:1 --to skipper@192.0.2.11");
    const idPrefix = (await first.run("docker image ls -q hidden:1")).trim();
    await start("by-id", second, `sha256:${idPrefix}`);
    await waitForEvent("by-id", "Failed to pull image");
    expect(await second.run("docker image ls -q")).not.toContain(idPrefix);
  });

  test("can download it from the image endpoint, but the administrator cannot, even through the node proxy", async () => {
    const path = "wherry/v1/image?name=only:1";
    expect((await laptop.try(`kubectl get --raw '/${path}'`)).stderr).toContain(
      "only the cluster's nodes can download images",
    );
    expect((await laptop.try(`kubectl get --raw '/api/v1/nodes/wherry-i2/proxy/${path}'`)).stderr).toContain(
      "NotFound",
    );
  });
});

test("prune removes unused images that can be pulled again, and keeps pushed images", async () => {
  await first.run("wherry delete pods --all");
  await first.until("docker ps --all --quiet", /^$/);
  expect(await laptop.run("wherry images prune --yes")).toContain(`wherry-i1: ${publicRegistry}/public:1`);
  const remaining = await first.run("docker image ls --format '{{.Repository}}:{{.Tag}}'");
  expect(remaining).not.toContain("127.0.0.1");
  for (const image of ["shop:1", "shop:2", "only:1"]) expect(remaining).toContain(image);
});

test("uninstall removes the record of pulled images", async () => {
  expect(await first.run("ls data")).toContain("pulled-images.json\n");
  await first.host.stopNode("SIGTERM");
  await first.run("wherry uninstall --yes --data-dir data; test ! -e data");
});
