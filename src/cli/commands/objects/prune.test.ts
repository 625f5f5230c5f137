import { describe, expect, test } from "bun:test";
import { lastAppliedAnnotation } from "../../../apps/model/patch/last_applied.ts";
import { type Responder, wherry } from "../../cluster.test_support.ts";
import { fakeApiServer } from "../../compose/fake_api_server.test_support.ts";

const labels = { app: "web" };
const annotations = { [lastAppliedAnnotation]: "{}" };
const configMap = (name: string, metadata: object = {}) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name, labels, ...metadata },
});
const configMapsPath = (namespace = "default") => `/api/v1/namespaces/${namespace}/configmaps`;
/** Builds a stored object, keyed by its API path, as an earlier `apply` would have written it. */
const appliedObject = (collection: string, name: string, metadata: object = {}) => ({
  [`${collection}/${name}`]: { metadata: { name, labels, annotations, ...metadata } },
});
const staleObjects = appliedObject(configMapsPath(), "old");
const yaml = (...objects: readonly object[]) => objects.map((object) => JSON.stringify(object)).join("\n---\n");

async function apply(
  flags: string,
  objects: Readonly<Record<string, object>> = staleObjects,
  input = yaml(configMap("kept")),
  override: Responder = () => undefined,
) {
  const cluster = fakeApiServer(objects);
  const respond: Responder = (request) => override(request) ?? cluster.respond(request);
  const outcome = await wherry(["apply", "-f", "-", ...flags.split(" ")], { respond, input });
  const deleteRequests = outcome.requests.filter(({ method }) => method === "DELETE");
  return { ...outcome, deleteRequests, deleted: deleteRequests.map(({ path }) => path.split("/").at(-1)) };
}

describe("apply -l", () => {
  test("applies only the matching objects", async () => {
    const input = yaml(configMap("kept"), configMap("other", { labels: undefined }));
    expect(await apply("-l app=web", staleObjects, input)).toMatchObject({
      out: "configmap/kept created\n",
      deleted: [],
    });
  });

  test("fails, and prunes nothing, if no object matches", async () => {
    const outcome = await apply("--prune -l app=web", staleObjects, yaml(configMap("other", { labels: {} })));
    expect(outcome).toMatchObject({ code: 1, requests: [], err: expect.stringContaining("no objects passed") });
  });
});

describe("apply --prune", () => {
  const assortedObjects = {
    ...staleObjects,
    ...appliedObject(configMapsPath(), "kept"),
    ...appliedObject(configMapsPath(), "created", { annotations: {} }),
    ...appliedObject(configMapsPath(), "unlabelled", { labels: {} }),
    ...appliedObject(configMapsPath("other"), "elsewhere"),
    ...appliedObject("/api/v1/namespaces/default/serviceaccounts", "robot"),
  };

  test("deletes previously applied objects that match -l and are no longer in the files", async () => {
    const { code, out, deleteRequests } = await apply("--prune -l app=web", assortedObjects);
    expect([code, out]).toEqual([0, "configmap/kept configured\nconfigmap/old pruned\n"]);
    expect(deleteRequests.map(({ body }) => body)).toEqual([
      { propagationPolicy: "Background", preconditions: { uid: `${configMapsPath()}/old` } },
    ]);
  });

  test("--all ignores labels", async () => {
    expect((await apply("--prune --all", assortedObjects)).deleted).toEqual(["old", "unlabelled"]);
  });

  test("--prune-allowlist replaces the default kinds", async () => {
    const allowlistFlags = "--prune --all --prune-allowlist=core/v1/ServiceAccount";
    expect((await apply(allowlistFlags, assortedObjects)).deleted).toEqual(["robot"]);
    expect((await apply(`${allowlistFlags} --prune-allowlist /v1/ConfigMap`, assortedObjects)).deleted).toEqual([
      "robot",
      "old",
      "unlabelled",
    ]);
  });

  test("limits pruning to cluster-scoped objects, the applied objects' namespaces and the -n namespace", async () => {
    const objects = { ...assortedObjects, ...appliedObject("/api/v1/persistentvolumes", "disk") };
    const otherNamespaceInput = yaml(configMap("kept", { namespace: "other" }));
    expect((await apply("--prune --all", objects, otherNamespaceInput)).deleted).toEqual(["elsewhere", "disk"]);
    const clusterScopedInput = yaml({ ...configMap("new"), kind: "Namespace" });
    expect((await apply("--prune --all", objects, clusterScopedInput)).deleted).toEqual(["disk"]);
    expect((await apply("--prune --all -n other", objects, clusterScopedInput)).deleted).toEqual(["elsewhere", "disk"]);
  });

  test("dry runs delete nothing", async () => {
    const client = await apply("--prune --all --dry-run=client");
    expect(client.out).toEndWith("configmap/old pruned (dry run)\n");
    expect(client.requests.filter(({ method }) => method !== "GET")).toEqual([]);
    const server = await apply("--prune --all --dry-run=server");
    expect(server.out).toEndWith("configmap/old pruned (server dry run)\n");
    expect(server.deleted).toEqual(["old?dryRun=All"]);
  });

  test("passes on --cascade, --grace-period and -o", async () => {
    const { out, deleteRequests } = await apply("--prune --all --cascade=orphan --grace-period=5 -o name");
    expect(out).toBe("configmap/kept\nconfigmap/old\n");
    expect(deleteRequests[0]?.body).toMatchObject({ propagationPolicy: "Orphan", gracePeriodSeconds: 5 });
  });

  test("deletes nothing if a document is invalid, an apply fails or the input is empty", async () => {
    for (const brokenDocument of ["a: [", yaml({ ...configMap("x"), kind: "Unknown" })])
      expect(
        await apply("--prune --all", staleObjects, `${yaml(configMap("kept"))}\n---\n${brokenDocument}`),
      ).toMatchObject({
        code: 1,
        deleted: [],
      });
    const deny: Responder = ({ method }) => (method === "POST" ? new Response("", { status: 403 }) : undefined);
    expect(await apply("--prune --all", staleObjects, undefined, deny)).toMatchObject({ code: 1, deleted: [] });
    expect(await apply("--prune --all -n default", staleObjects, "")).toMatchObject({ code: 2, deleted: [] });
  });

  test.each([{ labels: { app: 1 } }, { labels: ["app=web"] }, { labels: {}, annotations: { a: true } }])(
    "deletes nothing if an object has the malformed metadata %j",
    async (metadata) => {
      const outcome = await apply(
        "--prune -l app=web",
        staleObjects,
        yaml(configMap("kept"), configMap("old", metadata)),
      );
      expect(outcome).toMatchObject({ code: 1, deleted: [], err: expect.stringContaining("must be a map of strings") });
    },
  );

  test("--prune=false overrides an earlier --prune", async () => {
    expect(await apply("--prune -l app=web --prune=false")).toMatchObject({ code: 0, deleted: [] });
  });

  const gitFields = { "f:metadata": { "f:annotations": { [`f:${lastAppliedAnnotation}`]: {} } } };
  test.each([
    ["the Compose project shop", { labels: { "compose.wherry.io/project": "shop" } }],
    ["a Git source", { managedFields: [{ manager: "shop (Git)", fieldsV1: gitFields }] }],
    ["the Git source or console deployment shop", { annotations: { ...annotations, "wherry.io/applied-by": "shop" } }],
  ])("does not prune objects that belong to %s, or their namespace", async (owner, metadata) => {
    const { code, err, deleted } = await apply("--prune --all", {
      ...appliedObject(configMapsPath(), "owned", metadata),
      ...appliedObject(configMapsPath("shop"), "owned", metadata),
      ...appliedObject("/api/v1/namespaces", "shop"),
      ...appliedObject("/api/v1/namespaces", "empty"),
    });
    expect([code, deleted]).toEqual([0, ["empty"]]);
    expect(err).toContain(`configmap/owned in the namespace default is not pruned, because it belongs to ${owner}`);
    expect(err).toContain(`namespace/shop is not pruned, because it contains objects of ${owner}`);
  });

  test("does not prune a namespace that contains an object that was just applied", async () => {
    const { err, deleted } = await apply("--prune --all -n shop", appliedObject("/api/v1/namespaces", "shop"));
    expect([deleted, err]).toEqual([[], expect.stringContaining("it contains objects from these files")]);
  });

  test.each([
    ["--prune", "without explicitly passing --all"],
    ["--prune --selector=", "without explicitly passing --all"],
    ["--prune --selector=\t", "without explicitly passing --all"],
    ["--prune -l a=(", "must be a label selector"],
    ["--prune --all -l a=b", "cannot set --all and --selector"],
    ["--prune --all --server-side", "does not work with --server-side"],
    ["--prune --all --grace-period=0", "--grace-period=0 does not work"],
    ["--prune --all --prune-allowlist=v1/Pod", "write GROUP/VERSION/KIND"],
    ["--prune --all --prune-allowlist=core/v1/Boat", 'no matches for kind "Boat"'],
    ["--all", "--all requires --prune"],
    ["--prune-allowlist=core/v1/Pod", "--prune-allowlist requires --prune"],
    ["--cascade", "--cascade requires --prune"],
    ["--grace-period=3", "--grace-period requires --prune"],
  ])("rejects %s before writing anything", async (flags, message) => {
    const { code, err, requests } = await apply(flags);
    expect([code, err]).toEqual([2, expect.stringContaining(message)]);
    expect(requests.filter(({ method }) => method !== "GET")).toEqual([]);
  });

  test.each(["--prune --all", "-l app=web"])("rejects %s with a Compose file", async (flags) => {
    const outcome = await apply(flags, staleObjects, "services:\n  web: {image: nginx}\n");
    expect(outcome).toMatchObject({ code: 2, requests: [], err: expect.stringContaining("is a Compose file") });
  });
});

test.each(["apply", "diff"])("%s warns about --force-conflicts without --server-side, and continues", async (verb) => {
  const run = (...flags: string[]) =>
    wherry([verb, "-f", "-", ...flags], {
      input: yaml(configMap("kept")),
      respond: fakeApiServer(staleObjects).respond,
    });
  const plain = await run();
  const forced = await run("--force-conflicts");
  expect(plain.requests).not.toEqual([]);
  expect([forced.code, forced.out, forced.requests]).toEqual([plain.code, plain.out, plain.requests]);
  expect(forced.err).toContain("--force-conflicts has no effect without --server-side");
  expect(plain.err).not.toContain("--force-conflicts");
});

test.each(["--build", "--profile=debug", "--allow=x"])(
  "apply warns about %s only without a Compose file",
  async (flag) => {
    const run = (input: string, ...flags: string[]) =>
      wherry(["apply", "-f", "-", ...flags], { input, respond: fakeApiServer(staleObjects).respond });
    const plain = await run(yaml(configMap("kept")));
    const flagged = await run(yaml(configMap("kept")), flag);
    expect([flagged.code, flagged.out, flagged.requests]).toEqual([0, plain.out, plain.requests]);
    expect(flagged.err).toContain(`${flag.split("=")[0]} has no effect without a Compose file`);
    const compose = await run("services:\n  web: {image: nginx}\n", flag, "--dry-run=client", "-o", "yaml");
    expect(compose).toMatchObject({ code: 0, err: expect.not.stringContaining("has no effect") });
  },
);

test.each(["-lapp=web", "--all"])(
  "with %s, prunes nothing if a document has `items` but its kind is not List",
  async (flag) => {
    const list = { ...configMap("list", { labels: {} }), items: [configMap("old")] };
    const { code, err, requests } = await wherry(["apply", "-f", "-", "--prune", flag], {
      input: yaml(configMap("kept"), list),
      respond: fakeApiServer(staleObjects).respond,
    });
    expect([code, requests.filter(({ method }) => method === "DELETE")]).toEqual([1, []]);
    expect(err).toContain("kind: List");
  },
);

test("diff supports -l and --prune, and masks Secrets", async () => {
  const secret = "/api/v1/namespaces/default/secrets/key";
  const { respond } = fakeApiServer({
    ...staleObjects,
    [secret]: { metadata: { name: "key", labels, annotations }, data: { password: "c2VjcmV0" } },
  });
  const diff = async (...flags: readonly string[]) => {
    const files: string[][] = [];
    const { requests } = await wherry(["diff", "-f", "-", "-l", "app=web", ...flags], {
      respond,
      input: yaml(configMap("kept"), configMap("other", { labels: {} })),
      diffTool: {
        compare: async (_, live, merged) => {
          expect([...live.values()].join()).not.toContain("c2VjcmV0");
          files.push([...live.keys()], [...merged.keys()]);
          return 1;
        },
      },
    });
    expect(requests.filter(({ method }) => method === "DELETE")).toEqual([]);
    return files;
  };
  const merged = ["v1.ConfigMap.default.kept"];
  expect(await diff()).toEqual([[], merged]);
  expect(await diff("--prune")).toEqual([["v1.ConfigMap.default.old", "v1.Secret.default.key"], merged]);
  expect(await diff("--prune", "--prune-allowlist=core/v1/Secret")).toEqual([["v1.Secret.default.key"], merged]);
});
