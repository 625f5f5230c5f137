import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const url = "https://git.example.com/team/shop.git";
const filesOf = (level: string, fields: object = {}) =>
  composeFile(
    service("web", {
      environment: { PROJECT: "shop", SERVICE: "web", LEVEL: `${level}-$\{TOKEN:-none}` },
      expose: ["8080"],
      ...fields,
    }),
  );
const levels = async (shop: Shop) => (await shop.levelEnvByService()).web?.split(",").sort();
const forks = async (shop: Shop) =>
  (await shop.run("get namespaces -l wherry.io/fork-of -o jsonpath={.items[*].metadata.name}")).stdout.trim();

async function setUp(shop: Shop, flags = ""): Promise<string> {
  shop.cluster.git.push(url, filesOf("main"));
  shop.cluster.git.push(url, filesOf("a1", { ports: ["8080:8080"] }), "feature/a");
  shop.cluster.git.push(url, filesOf("other"), "other");
  await shop.mustRun(`source add ${url} -e TOKEN=production --host shop.test --tls internal --no-probe --interval 30s`);
  return shop.mustRun(`source set shop --previews feature/* --preview-domain preview.test${flags}`);
}

scenario(
  "a branch gets a preview with its own variables, which follows it and is removed with it",
  async (shop, cluster) => {
    expect(await setUp(shop, " --preview-env TOKEN=test")).toContain("feature/a: https://shop-feature-a.preview.test");
    const reports: string[] = [];
    cluster.node.internet = {
      fetch: async (_, init) => {
        const { context, state, target_url: link } = JSON.parse(String(init?.body));
        reports.push(`${context} ${state} ${link}`);
        return Response.json({}, { status: 201 });
      },
    };
    await cluster.writeProjectFiles(projectDir, { token: "token" });
    await shop.mustRun("source commit-status shop --token-file token --provider forgejo");
    await cluster.sleep(200_000);
    expect(await levels(shop), await shop.mustRun("source show shop-feature-a")).toEqual([
      "a1-test",
      "main-production",
    ]);
    expect(reports).toContain("wherry/shop/preview success https://shop-feature-a.preview.test");
    expect(await shop.mustRun("get ingress -n shop-feature-a")).toContain("shop-feature-a.preview.test");
    expect(await shop.mustRun("source show shop")).toContain("https://shop-feature-a.preview.test (Synced)");
    expect(await shop.mustRun("source list")).not.toContain("feature");
    const asPreview = "--as system:wherry:preview:shop-feature-a";
    expect((await shop.run(`auth can-i get secrets -n shop ${asPreview}`)).stdout).toStartWith("no");
    expect((await shop.run("source set shop-feature-a --ref other")).stderr).toContain(
      "is a preview of the source shop",
    );
    expect((await shop.run(`source add ${url} --name second -n shop-feature-a`)).stderr).toContain("is a fork");

    cluster.git.push(url, filesOf("a2"), "feature/a");
    await cluster.sleep(100_000);
    expect(await levels(shop)).toEqual(["a2-test", "main-production"]);

    await shop.mustRun("source pause shop");
    cluster.git.push(url, filesOf("a3"), "feature/a");
    await cluster.sleep(100_000);
    expect(await levels(shop)).toEqual(["a2-test", "main-production"]);
    await shop.mustRun("source resume shop");
    await cluster.sleep(100_000);
    expect(await levels(shop)).toEqual(["a3-test", "main-production"]);

    cluster.git.remove(url, "feature/a");
    await cluster.sleep(120_000);
    expect([await levels(shop), await forks(shop)]).toEqual([["main-production"], ""]);
    expect(await shop.mustRun("get secrets -n kube-system")).not.toContain("feature");
  },
);

scenario("previews are limited in number and time, and end with their source (slow)", async (shop, cluster) => {
  await setUp(shop, " --preview-limit 1 --preview-ttl 4m");
  await cluster.sleep(60_000);
  cluster.git.push(url, filesOf("b1"), "feature/b");
  await cluster.sleep(120_000);
  expect([await levels(shop), await forks(shop)]).toEqual([["b1-none", "main-production"], "shop-feature-b"]);
  await cluster.sleep(220_000);
  expect(await forks(shop)).toBe("");

  cluster.git.push(url, filesOf("b2"), "feature/b");
  await cluster.sleep(60_000);
  await shop.mustRun("delete namespace shop-feature-b");
  await cluster.sleep(60_000);
  expect([await forks(shop), await shop.mustRun("source show shop")]).toEqual([
    "",
    expect.stringContaining("feature/b: deleted"),
  ]);

  cluster.git.push(url, filesOf("b3"), "feature/b");
  await cluster.sleep(60_000);
  expect(await levels(shop)).toEqual(["b3-none", "main-production"]);
  await shop.mustRun("source remove shop");
  await cluster.sleep(90_000);
  expect([await levels(shop), await forks(shop)]).toEqual([["main-production"], ""]);
});

scenario("an unreachable repository is polled at its interval after a preview has expired", async (shop, cluster) => {
  await setUp(shop, " --preview-ttl 5s");
  let polls = 0;
  cluster.git.branches = () => Promise.reject(new Error(`unreachable at poll ${++polls}`));
  await cluster.sleep(65_000);
  expect(polls).toBeWithin(1, 5);
});

scenario("bad settings for previews are rejected with the cause", async (shop) => {
  await shop.mustRun(`source add ${await shop.cluster.push("team/shop", filesOf("main"))}`);
  for (const [flags, message] of [
    ["--previews feature/*", "Add --preview-domain"],
    ["--preview-domain preview.test", "Add --previews"],
    ["--previews a[b] --preview-domain preview.test", '--previews "a[b]" must be a branch name'],
    ["--previews a --preview-domain *.preview.test", '--preview-domain "*.preview.test" must be a DNS name'],
    ["--previews a --preview-domain preview.test --preview-limit 0", "--preview-limit must be 1 to 50"],
    ["--no-previews --preview-limit 2", "contradicts"],
    ["--previews a --preview-domain preview.test --as editor", "only a cluster administrator"],
  ]) {
    if (flags?.endsWith("editor")) await grantSources(shop, "editor");
    expect((await shop.run(`source set shop ${flags}`)).stderr).toContain(message ?? "");
  }
  expect((await shop.gitSource("shop")).previews).toBeUndefined();
});

const grantSources = (shop: Shop, user: string) =>
  shop.mustRun(`create rolebinding sources -n shop --clusterrole cluster-admin --user ${user}`);

scenario(
  "previews have a generated password, which only those who read Secrets see, until they are made public",
  async (shop, cluster) => {
    const [, password = "none"] = /^User: preview\nPassword: (\w{24})$/m.exec(await setUp(shop)) ?? [];
    const hasPassword = async () => {
      await cluster.sleep(100_000);
      return (await shop.mustRun("get ingress -n shop-feature-a -o yaml")).includes("auth-type");
    };
    expect(await hasPassword()).toBe(true);
    expect(await shop.mustRun("source show shop")).toContain(password);
    const rules = [{ apiGroups: ["wherry"], resources: ["sources"], verbs: ["get", "list"] }];
    const role = { apiVersion: "rbac.authorization.k8s.io/v1", kind: "Role", metadata: { name: "reader" }, rules };
    await cluster.writeProjectFiles(projectDir, { "role.json": JSON.stringify(role) });
    await shop.mustRun("apply -n shop -f role.json");
    await shop.mustRun("create rolebinding reader -n shop --role reader --user reader");
    expect(await shop.mustRun("source show shop -o json --as reader")).not.toContain(password);

    await shop.mustRun("source set shop --no-preview-password");
    expect(await shop.mustRun("source set shop --preview-limit 2")).not.toContain("Password");
    expect(await hasPassword()).toBe(false);
    expect(await shop.mustRun("source set shop --preview-password auto")).toContain(password);
    expect(await hasPassword()).toBe(true);
  },
);
