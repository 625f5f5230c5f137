/** Tests that the console's answers describe what runs, and not only what is saved. */
import { expect } from "bun:test";
import {
  deployPath,
  type PreviewResponse,
  type RollbackPreview,
  type SavedApp,
} from "../../../apps/deploy/protocol/protocol.ts";
import { sourcesPath } from "../../../apps/sources/definition/sources_path.ts";
import { composeFile, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const files = { Dockerfile: "FROM base\nENV PROJECT=shop SERVICE=web\nEXPOSE 80\n" };
const domain = "--host shop.example.com --tls internal";
const app = { namespace: "shop", name: "shop" };
const post = async ({ cluster }: Shop, action: string, body: object) =>
  JSON.parse(await cluster.post(`${deployPath}/${action}`, body));
const annotate = (shop: Shop, ...options: string[]) =>
  shop.mustRun(
    `annotate ingress web-routes -n shop ${options.map((one) => `nginx.ingress.kubernetes.io/${one}`).join(" ")}`,
  );

scenario("a Compose file's value is not deployed after a failed migration", async (shop, cluster) => {
  const deploy = async (MODE: string, code: number) => {
    const depends_on = { migrate: { condition: "service_completed_successfully" } };
    const web = service("my_web", { environment: { MODE, KEPT: "1" }, depends_on });
    await cluster.writeProjectFiles(projectDir, composeFile(web, service("migrate", { command: `sim exit ${code}` })));
    await shop.run("deploy");
    const { preview }: PreviewResponse = await post(shop, "preview", await savedRequest(cluster));
    return preview?.drift;
  };
  expect(await deploy("live", 0)).toEqual({});
  expect(await deploy("maintenance", 1)).toEqual({ undeployed: [JSON.stringify(["compose.yaml", "my_web", "MODE"])] });
});

scenario("a protection that was changed on an Ingress is reported", async (shop, cluster) => {
  const read = async () => ((await post(shop, "saved", app)) satisfies SavedApp).routeDrift;
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(`deploy --name shop ${domain} --password ann:first-password`);
  expect(await read()).toBeUndefined();
  await annotate(shop, "auth-type-", "auth-secret-", "allowlist-source-range=10.9.9.0/24");
  expect(await read()).toStartWith("shop.example.com needs no password; shop.example.com allows only 10.9.9.0/24.");
  await shop.mustRun("deploy --name shop");
  expect(await read()).toStartWith("shop.example.com allows only 10.9.9.0/24.");
});

scenario("a protection that was removed from a Git app's Ingress is reported", async (shop, cluster) => {
  const read = async () => JSON.parse(await shop.mustRun(`get --raw ${sourcesPath}/shop?inForce`)).routeDrift;
  await shop.mustRun(
    `source add ${await cluster.push("shop", files)} ${domain} --password ann:first-password --allow-from 10.1.0.0/16`,
  );
  expect(await read()).toBeUndefined();
  await annotate(shop, "allowlist-source-range-");
  expect(await read()).toStartWith("shop.example.com allows every address.");
});

scenario("an edit of saved files keeps their commit", async (shop, cluster) => {
  const id = "1".repeat(40);
  cluster.clientPrograms = {
    start: (_, args) => ({
      output: (async function* () {
        if (args.includes("ls-tree")) yield Buffer.from("compose.yaml\n");
        if (args.includes("log")) yield Buffer.from(`${id}\nAda\nAdd a page\n`);
      })(),
      exited: Promise.resolve({ code: 0, stderr: "" }),
    }),
  };
  const project = (MODE: string) => composeFile(service("web", { environment: { MODE, LEVEL: "$LEVEL" } }));
  await cluster.writeProjectFiles(projectDir, { ...project("a"), ".git/HEAD": "" });
  await shop.mustRun("deploy -e LEVEL=1");
  const { files: _, ...request } = await savedRequest(cluster);
  await shop.deploy(project("a"), { ...request, variables: { LEVEL: "2" } });
  await shop.mustRun("deploy --name shop --saved-files -e LEVEL=3");
  await shop.deploy(project("b"), request);
  await shop.deploy(project("c"), { ...request, saved: undefined });
  const { items } = JSON.parse(await shop.mustRun("releases shop -o json"));
  const clean = { id, subject: "Add a page", author: "Ada", hasUncommittedFiles: false };
  const commits = items.map(({ commit }: { commit?: object }) => commit);
  expect(commits).toEqual([undefined, { ...clean, hasUncommittedFiles: true }, clean, clean, clean]);
});

scenario("a rollback's preview compares with what runs, not with a failed release", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(`deploy --name shop ${domain} --password ann:first-password -e V=1`);
  await shop.mustRun("deploy --name shop --password bob:second-password");
  await shop.run('deploy --name shop --password eve:third-password -e V=2 --release-command ["sim","exit","1"]');
  const { preview }: RollbackPreview = await post(shop, "preview-rollback", {
    id: { type: "compose", ...app },
    number: 1,
  });
  const lines = preview?.edits?.flatMap((edit) => edit.lines.map(({ sign, text }) => sign + text));
  expect(lines).toEqual(["-Password: bob:***", "+Password: ann:***"]);
});
