/** Tests the logins of the owner's computers, ending one login, and invitations of a name that exists. */
import { expect } from "bun:test";
import { accountsPath, loginsPathOf, ownerLoginPath } from "../../../wherry_api/access/routes.ts";
import { bearer, send } from "../../api_requests.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Job } from "./people.test_support.ts";

const level = (LEVEL: string) =>
  composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL } }));

async function deployShop(shop: Shop): Promise<void> {
  await shop.cluster.writeProjectFiles(projectDir, level("1"));
  await shop.mustRun("deploy");
}

const question = { name: "ada@laptop", device: "laptop" };

async function connect(admin: Job, accountIds: string[] = []) {
  const { text } = await admin.send({ method: "POST", path: ownerLoginPath, body: { ...question, accountIds } });
  return JSON.parse(text);
}

const statusWith = async ({ cluster }: Shop, token: string) =>
  (await send(cluster.clock, cluster.node, bearer(token), { method: "GET", path: accountsPath })).status;

scenario("each computer has its own revocable login, and connecting again replaces only its secret", async (shop) => {
  const admin = await Job.invite(shop, "root --role admin");
  const first = await connect(admin);
  const namesake = await connect(admin);
  expect([first.name, namesake.name]).toEqual(["ada@laptop", "ada@laptop-2"]);
  const bindings = () => shop.mustRun("get clusterrolebindings -l wherry.io/access -o name");
  const before = await bindings();
  const again = await connect(admin, ["0".repeat(48), first.accountId]);
  expect(again).toMatchObject({ accountId: first.accountId, isNew: false });
  expect(await bindings()).toBe(before);
  expect(await statusWith(shop, first.token)).toBe(401);
  expect(await statusWith(shop, again.token)).toBe(200);

  const [{ id }] = JSON.parse(await shop.mustRun("access list ada@laptop -o json")).items;
  await shop.mustRun(`access revoke ada@laptop --login ${id}`);
  expect(await shop.mustRun("access list")).toMatch(/^ada@laptop .* signed out$/m);
  const signedInAgain = await connect(admin);
  expect(signedInAgain.accountId).toBe(first.accountId);

  const elsewhere = JSON.stringify({ ...question, accountIds: [first.accountId], caFingerprint: "another" });
  expect(JSON.parse(await shop.mustRun(`kubeconfig --login ${elsewhere}`))).toEqual({ outcome: "OtherCluster" });
  expect((await shop.run("invite ada@laptop --role admin")).stderr).toContain("is a computer");
  expect(await shop.mustRun("access list")).toMatch(/^ada@laptop +computer +admin/m);
  await shop.mustRun("access revoke ada@laptop");
  expect(await statusWith(shop, signedInAgain.token)).toBe(401);
  expect(await statusWith(shop, namesake.token)).toBe(200);
  expect((await connect(admin, [first.accountId])).accountId).not.toBe(first.accountId);
});

scenario("one login can be ended, but not by another user", async (shop) => {
  await deployShop(shop);
  const old = await Job.invite(shop, "ci --app shop --role deploy");
  const current = await Job.invite(shop, "ci --app shop --role deploy");
  const other = await Job.invite(shop, "other --app shop --role deploy");
  const [{ id }] = JSON.parse(await shop.mustRun("access list ci -o json")).items;
  for (const request of [
    { method: "GET", path: loginsPathOf("ci") },
    { method: "DELETE", path: `${loginsPathOf("ci")}/${id}` },
    { method: "POST", path: ownerLoginPath, body: { name: "a@b", device: "b", accountIds: [] } },
  ])
    expect((await other.send(request)).status).toBe(403);
  await shop.mustRun(`access revoke ci --login ${id}`);
  await old.mustFail("apps");
  await current.mustRun("apps");
  expect((await shop.run(`access revoke ci --login ${id}`)).stderr).toContain("has no login");

  await shop.mustRun("invite ada --app shop --role view");
  const [link] = JSON.parse(await shop.mustRun("access list ada -o json")).items;
  expect(link.kind).toBe("link");
  await shop.mustRun(`access revoke ada --login ${link.id}`);
  expect(await shop.mustRun("access list")).toMatch(/^ada .* expired$/m);
});

scenario("inviting a name again asks only if that lowers a role or grants admin", async (shop) => {
  await deployShop(shop);
  const steps = [
    ["--app shop --role view", false],
    ["--app shop --role view", false],
    ["--app shop --role deploy", false],
    ["--app shop --role view", true],
    ["--role admin", true],
    ["--role admin", false],
    ["--app shop --role deploy", true],
  ] as const;
  for (const [flags, asks] of steps) {
    const before = await shop.mustRun("get rolebindings,clusterrolebindings -A -l wherry.io/access -o name");
    const { code, stderr } = await shop.run(`invite ada ${flags}`);
    expect(code, `${flags}: ${stderr}`).toBe(asks ? 1 : 0);
    if (!asks) continue;
    expect(stderr).toContain("To change the role, add --force");
    expect(await shop.mustRun("get rolebindings,clusterrolebindings -A -l wherry.io/access -o name")).toBe(before);
    await shop.mustRun(`invite ada ${flags} --force`);
  }
});
