import { expect, test } from "bun:test";
import { anyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import {
  type AppVersion,
  Cluster,
  dropDeploymentRecords,
  planAfter,
  type ScenarioStep,
  serviceWithVolumes,
} from "../../check/cluster.test_support.ts";
import { copyDestinations } from "../../compose/pods/copy_destinations.ts";
import { changedServerFileNotes } from "../../judge/rollback/server_files.ts";
import { lastApplied, withLastApplied } from "../../model/patch/last_applied.ts";

const mounting = (mount: string, files: Record<string, string> = {}, node?: string): AppVersion => ({
  services: serviceWithVolumes("web", mount),
  files,
  ...(node && { node }),
});
const data = "./d:/d";
const html = "./d:/d:ro";
const small = { "d/a": "text" };
const large = { "d/a": "tooLarge" };

test.each<[string, AppVersion[], string]>([
  ["small files", [mounting(html, small)], "copy"],
  ["a directory with only .gitkeep", [mounting(data, { "d/.gitkeep": "" })], "claim"],
  ["a data directory that gets a file", [mounting(data), mounting(data, small)], "claim"],
  ["a data directory that becomes large", [mounting(data), mounting(data, large)], "claim"],
  ["copied files that are deployed on a server", [mounting(html, small), mounting(html, small, "n1")], "copy"],
  ["a large directory on a server", [mounting(data, large, "n1")], "hostPath"],
  ["the same directory from a laptop", [mounting(data, large, "n1"), mounting(data, large)], "hostPath"],
])("the mount of %s has its kind, without a question", async (_, history, kind) => {
  const { record, problems, hazards } = await planAfter(history);
  expect<unknown>([record?.services[0]?.mounts[0]?.backing.type, problems, hazards]).toEqual([kind, [], []]);
});

test.each<[string, ScenarioStep[]]>([
  ["a grown directory without a record", [mounting(html, small), dropDeploymentRecords, mounting(html, large)]],
  ["a new directory", [mounting(html, large)]],
  ["a writable directory", [mounting(data, large)]],
  ["a directory that has grown", [mounting(html, small), mounting(html, large)]],
  ["a file", [mounting(html, { d: "tooLarge" })]],
])("%s that is too large to copy is rejected, with a Dockerfile that would do", async (_, history) => {
  const { problems, hazards } = await planAfter(history);
  expect([problems, hazards]).toEqual([[expect.stringMatching(/FROM app:1\n +COPY \.\/d \/d$/)], []]);
});

test("the plan says once that a mount starts empty, and nothing about one that behaves as in Compose", async () => {
  expect(textsOf((await planAfter([mounting(data)])).notes).join()).toContain("a volume that starts empty");
  for (const history of [[mounting(data), mounting(data)], [mounting(html, small)], [mounting(data, small, "n1")]])
    expect(textsOf((await planAfter(history)).notes).join()).not.toContain("volumes: ./");
});

test("a volume that stands in for a server's directory stays, and the plan says how to switch", async () => {
  const { record, notes } = await planAfter([mounting(data), mounting(data, large, "n1")]);
  expect(record?.services[0]?.mounts[0]?.backing.type).toBe("claim");
  expect(textsOf(notes).join()).toMatch(/on n1 is not used\. To switch to it, without that data, .* device: \/\S*d\}/);
});

test("a directory that an earlier release replaced with a volume still deploys", async () => {
  expect((await planAfter([mounting(data, large), mounting(data, large)])).problems).toEqual([]);
});

/** Rewrites the copied files as earlier releases stored them. */
function moveCopiesToConfigMaps(cluster: Cluster): void {
  for (const [path, object] of [...cluster.objects]) {
    const applied = JSON.stringify(lastApplied(object) ?? {})
      .replace('"secret":{"secretName"', '"configMap":{"name"')
      .replace(/"secret":\{("items":.*?\]),"secretName"/, '"configMap":{$1,"name"')
      .replace(/(?<="compose.wherry.io\/files":")\w+/, "0123456789abcdef");
    if (object.kind === "Deployment") cluster.put(path, withLastApplied(anyObject(JSON.parse(applied))));
    if (object.kind !== "Secret") continue;
    cluster.objects.delete(path);
    const { name, labels } = object.metadata ?? {};
    const configMap = anyObject({
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name, labels },
      data: { a: "text" },
    });
    cluster.put(path.replace("/secrets/", "/configmaps/"), withLastApplied(configMap));
  }
}

test("the files of a version before 0.3.0 move from a ConfigMap to a Secret at the next deploy", async () => {
  const cluster = new Cluster();
  const version = (image: string) => ({
    services: `web: {image: ${image}, expose: [80], volumes: ["${html}"]}`,
    files: small,
  });
  const template = () =>
    fieldOf(cluster.objects.get("/apis/apps/v1/namespaces/shop/deployments/web"), "spec", "template");
  const copies = () => [...cluster.objects.values()].flatMap(({ kind, data }) => (fieldOf(data, "a") ? [kind] : []));
  await cluster.deploy(version("a"));
  expect(copies()).toEqual(["Secret"]);
  moveCopiesToConfigMaps(cluster);
  const moveNotes = async () => (await cluster.deploy(version("a"))).notes.filter(({ code }) => code === "CopiesMoved");
  expect(textsOf(await moveNotes())).toEqual([expect.stringContaining("web restarts once, because this version")]);
  expect(await moveNotes()).toEqual([]);
  expect(JSON.stringify(template())).not.toContain("configMap");
  expect(copies()).toEqual(["Secret"]);
});

test.each([
  ["./d:/d:ro", { d: "two" }, 1],
  ["./d:/d", { d: "two" }, 1],
  ["./d:/d:ro", { d: "one" }, 0],
])("a rollback names the server's file %s if it has changed: %j", async (mount, files, count) => {
  const cluster = new Cluster();
  const { services } = await cluster.bundle(mounting(mount, { d: "one" }, "n1"));
  const { record } = await cluster.deploy(mounting(mount, files, "n1"));
  const stored = services.map(({ name, workload, mounts }) => ({ name, workload, mounts: [...mounts], variables: {} }));
  const notes = await changedServerFileNotes({ services: stored, objects: [] }, 1, { record, workloads: [] });
  expect(textsOf(notes)).toEqual(Array(count).fill(expect.stringContaining("./d has changed since release 1")));
});

test("only the last stage of a Dockerfile counts for the paths that it copies to", () => {
  const dockerfile = 'FROM a\nCOPY . /src\nFROM b\nWORKDIR /app\nCOPY --from=0 /src \\\n .\nadd ["a", "../www/"]';
  expect(copyDestinations(dockerfile)).toEqual(["/app", "/www"]);
});
