/** Tests the manifests directory on simulated servers. */
import { beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { posix } from "node:path";
import type { CommandRunner } from "../../env/command_runner.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { runWherry } from "../../sim/command_line.ts";
import { loadLazyModules } from "../../sim/lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../sim/limits.test_support.ts";
import { SimulatedNode, type SimulatedNodeOptions } from "../../sim/node.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
beforeAll(loadLazyModules);

const directory = "/var/lib/wherry/server/manifests";
const settings = (name: string, value: string, namespace = "default") =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}, namespace: ${namespace}}\ndata: {value: ${value}}\n`;
const namespace = (fields = "") => `apiVersion: v1\nkind: Namespace\nmetadata: {name: shop${fields}}\n`;
const widget = "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: one, namespace: shop}\n";
const definition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
`;

async function boot(sim: Simulation, files: Readonly<Record<string, string>>, options?: SimulatedNodeOptions) {
  const node = new SimulatedNode(sim, options);
  const complete = <T>(work: Promise<T>) => sim.clock.complete(work, 60_000, "a response");
  /** Only kubectl is installed, and only while `built` is set. */
  const kubectl: { built?: string } = {};
  const start: CommandRunner["start"] = (program) => ({
    output: (async function* () {
      yield Buffer.from(kubectl.built ?? "");
    })(),
    exited:
      program === "kubectl" && kubectl.built
        ? Promise.resolve({ code: 0, stderr: "" })
        : Promise.reject(new Error("ENOENT")),
  });
  node.commandRunner = { start };
  const write = async (texts: Readonly<Record<string, string>>) => {
    for (const [path, text] of Object.entries(texts)) {
      await complete(node.disk.makeDirectory(posix.dirname(`${directory}/${path}`)));
      await complete(node.disk.writeFileAtomic(`${directory}/${path}`, Buffer.from(text)));
    }
  };
  const run = async () => {
    await complete(node.start());
    await complete(node.server.ready);
    await sim.clock.advance(3000);
  };
  await write(files);
  await run();
  return {
    node,
    kubectl,
    complete,
    save: async (texts: Readonly<Record<string, string>>, waitMs = 7000) => {
      await write(texts);
      await sim.clock.advance(waitMs);
    },
    restart: () => {
      node.kill();
      return run();
    },
    wherry: (line: string) => complete(runWherry(sim, node, line.split(" "))),
    value: (name: string, namespace = "default") =>
      complete(
        node.client.get(configMapKind, { namespace, name }).then(
          ({ data }) => data?.value,
          () => undefined,
        ),
      ),
  };
}

test("files are applied in any order at startup and after a change, and nothing is deleted", async () => {
  await simulate(1, async (sim) => {
    const { node, complete, save, restart, wherry, value } = await boot(sim, {
      "a.yaml": `\uFEFF${settings("a", "one", "shop")}---\n${widget}---\n`.replaceAll("\n", "\r\n"),
      "b/namespace.yml": namespace(", labels: {team: sales}"),
      "c.yaml": namespace(),
      "empty.yaml": "# nothing yet\n---\n",
      "z/definition.yaml": definition,
    });
    expect(await value("a", "shop")).toBe("one");
    expect((await wherry("get widgets -n shop -o name")).stdout).toContain("/one");
    expect((await complete(node.client.get(namespaceKind, { name: "shop" }))).metadata.labels?.team).toBe("sales");
    expect(await wherry("status")).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/Manifests: +5 applied on boat/),
    });

    await save({ "a.yaml": settings("a", "two", "shop") });
    expect(await value("a", "shop")).toBe("two");
    expect((await wherry("get widgets -n shop -o name")).stdout).toContain("/one");

    await wherry("delete configmap a -n shop");
    await save({});
    expect(await value("a", "shop")).toBeUndefined();
    await restart();
    expect(await value("a", "shop")).toBe("two");

    for (const path of ["a.yaml", "b/namespace.yml", "c.yaml", "empty.yaml", "z/definition.yaml"])
      await complete(node.disk.remove(`${directory}/${path}`));
    await restart();
    expect(await value("a", "shop")).toBe("two");
    expect((await wherry("status")).stdout).not.toContain("Manifests:");
  });
});

test("a broken file applies none of its objects, is reported, and does not hold up other files", async () => {
  await simulate(1, async (sim) => {
    const { save, wherry, value } = await boot(sim, { "good.yaml": settings("good", "one") });
    const first = `${settings("first", "one")}---\n`;
    for (const [text, cause] of [
      [`${first}kind: [`, "bad.yaml is not valid YAML"],
      [`${first}${settings("b", "x")}dta: {}`, "dta"],
      [`${first}${settings("B_", "x")}`, "metadata.name"],
      [`${first}${widget}`, "the cluster has no kind Widget"],
      [`${first}apiVersion: helm.cattle.io/v1\nkind: HelmChart\nmetadata: {name: a}`, "helm-controller"],
      [`${first}${settings("good", "two")}`, "good.yaml defines ConfigMap good differently"],
      ["services: {web: {image: nginx}}", "it is a Compose file"],
      [`${first}${settings("b", "x", "shop")}`, 'namespaces "shop" not found'],
    ] as const) {
      await save({ "bad.yaml": text });
      const { code, stdout } = await wherry("status");
      expect(stdout).toContain("1 applied, 1 failed on boat");
      expect(stdout).toContain(cause);
      expect([code, await value("first"), await value("good")]).toEqual([1, undefined, "one"]);
    }
    await wherry("create namespace shop");
    await save({}, 21_000);
    expect([(await wherry("status")).code, await value("first")]).toEqual([0, "one"]);
  });
});

test("a kustomization is built once a program is installed, and again if one of its files changes", async () => {
  await simulate(1, async (sim) => {
    const files = { "k/kustomization.yaml": "resources: [a.yaml]", "k/a.yaml": settings("raw", "one") };
    const { kubectl, save, wherry, value } = await boot(sim, files);
    expect((await wherry("status")).stdout).toContain("needs kustomize or kubectl");
    kubectl.built = settings("built", "one");
    await save({});
    expect([await value("built"), await value("raw")]).toEqual(["one", undefined]);
    kubectl.built = settings("built", "two");
    await save({ "k/app.env": "A=1" });
    expect(await value("built")).toBe("two");
  });
});

test("every server applies its own directory, and status reports differing files and warnings", async () => {
  await simulate(1, async (sim) => {
    const first = await boot(sim, { "a.yaml": settings("a", "one") });
    const token = (await first.wherry("token create")).stdout.trim();
    const second = await boot(
      sim,
      { "a.yaml": settings("a", "two"), "b.yaml": settings("local-path-config", "x", "kube-system") },
      {
        name: "ship",
        address: "192.0.2.8",
        sharedNetwork: first.node.sharedNetwork,
        flags: ["--server", "https://192.0.2.7:6443", "--token", token],
      },
    );
    const { stdout } = await first.wherry("status");
    expect(stdout).toContain("1 applied on boat; 2 applied on ship");
    expect(stdout).toContain("the manifest a.yaml differs between boat and ship");
    expect(stdout).toContain("--default-local-storage-path");
    await second.save({ "a.yaml": settings("a", "one") });
    expect((await first.wherry("status")).stdout).not.toContain("differs");
    expect(await first.value("a")).toBe("one");
  });
});
