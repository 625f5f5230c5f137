/** Tests what remains after a Compose project is removed, and what the commands report about it. */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import type { Hazard } from "../../../apps/model/objects/hazard.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

// A hash, because bcryptjs reads the real clock, which the simulator forbids.
const login = `ann:$2b$10$${"a".repeat(53)}`;
const environment = { PROJECT: "shop", SERVICE: "db", LEVEL: "$LEVEL" };
const database = composeFile(service("db", { environment, volumes: ["data:/data"] }))["compose.yaml"];
const filesWithVolume = { "compose.yaml": `${database}\nvolumes: {data: {}}` };

scenario("a removal suggests undelete only for volumes whose data goes to the trash (slow)", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, filesWithVolume);
  for (const command of ["compose down -v", "delete -f compose.yaml --volumes"]) {
    await shop.mustRun("compose up --wait");
    await shop.mustRun(
      "annotate pvc data -n shop --overwrite volume.kubernetes.io/storage-provisioner=csi.example.com",
    );
    const outputs = [await shop.mustRun(`${command} --dry-run`), await shop.mustRun(command)];
    expect(outputs.join()).not.toContain("undelete");
    for (const output of outputs) expect(output).toContain("the volume data does not go to the trash");
    expect(await shop.mustRun("get pvc -n shop -o name")).not.toContain("data");
  }
  await shop.mustRun("compose up --wait");
  expect(await shop.mustRun("compose down -v")).toContain("wherry undelete pvc data -n shop");
});

scenario(
  "a removal still suggests undelete for a volume that has already been undeleted once (slow)",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, filesWithVolume);
    await shop.mustRun("compose up --wait");
    await shop.mustRun("compose down -v");
    await shop.mustRun("undelete pvc data -n shop");
    await shop.mustRun("compose up --wait");
    expect(await shop.mustRun("compose down -v")).toContain("wherry undelete pvc data -n shop");
  },
);

scenario("access control that was added to a project's Ingress survives a removal", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80] })));
  await shop.mustRun("deploy --host shop.example.com");
  await shop.mustRun(
    "annotate ingress web-routes -n shop nginx.ingress.kubernetes.io/whitelist-source-range=10.9.0.0/16",
  );
  for (const command of ["compose down", "compose down -v web", "delete -f compose.yaml"]) {
    const output = await shop.mustRun(command);
    expect(await shop.mustRun("get deployments,services -n shop -o name")).not.toContain("web");
    await shop.mustRun("deploy --name shop --host shop.example.com");
    expect(await shop.mustRun("get ingress web-routes -n shop -o json")).toContain("10.9.0.0/16");
    expect(output).toContain("the Ingress web-routes is kept");
  }
  await shop.mustRun("compose down");
  await cluster.writeProjectFiles(projectDir, composeFile(service("site", { expose: [80] })));
  await shop.mustRun("deploy --name shop --host site=shop.example.com");
  expect(await shop.mustRun("get ingress site-routes -n shop -o json")).toContain("10.9.0.0/16");
  expect((await shop.releaseOutcomes()).join()).not.toContain("failed");
  await shop.mustRun("compose down");

  const request = { namespace: "shop", project: "shop", forgets: true };
  const id = "restriction:ingress:site-routes";
  expect(await cluster.post(`${deployPath}/preview-removal`, request)).toContain(id);
  await cluster.post(`${deployPath}/remove`, { ...request, allow: [id] });
  expect(await shop.mustRun("get ingress -n shop -o name")).not.toContain("routes");
});

scenario("no removal that keeps the data lets a deploy serve it without its password", async (shop, cluster) => {
  const web = composeFile(service("web", { expose: [80], volumes: ["data:/data"] }))["compose.yaml"];
  const files = { "compose.yaml": `${web}\nvolumes: {data: {}}` };
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(`deploy --host shop.example.com --tls internal --password ${login}`);
  const hazardsOfUpload = async (host: string) => {
    const request = { files: [{ path: "compose.yaml", text: files["compose.yaml"] }], host, tls: "internal" };
    const { preview } = JSON.parse(await cluster.post(`${deployPath}/preview`, request));
    return preview.hazards.map(({ message }: Hazard) => message).join();
  };
  const remove = (request: object) =>
    cluster.post(`${deployPath}/remove`, { namespace: "shop", project: "shop", ...request });
  for (const removal of [
    () => shop.mustRun("remove shop --yes"),
    () => shop.mustRun("compose down"),
    () => remove({}),
    () => remove({ forgets: true, volumes: false, onlyToTrash: true }),
  ]) {
    await removal();
    for (const host of ["shop.example.com", "new.example.com"])
      expect(await hazardsOfUpload(host)).toMatch(new RegExp(`${host} would .* without the password`));
    await shop.mustRun("deploy --name shop --saved-files");
    expect(await shop.mustRun("get ingress -n shop -o json")).toContain("auth-secret");
  }
  await remove({});
  expect(await shop.mustRun("deploy --no-password")).toContain("will be reachable without the password");
  await shop.mustRun(`deploy --password ${login}`);

  // This volume stays, although the request asks to delete it.
  await shop.mustRun("annotate pvc data -n shop --overwrite volume.kubernetes.io/storage-provisioner=csi.example.com");
  await remove({ forgets: true, volumes: true, onlyToTrash: true });
  expect(await hazardsOfUpload("shop.example.com")).toContain("without the password");
  await shop.mustRun("remove shop --volumes --yes");
  expect(await hazardsOfUpload("shop.example.com")).toBe("");
});

scenario(
  "saved variables survive a removal, because an undeleted volume may still need them",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, filesWithVolume);
    await shop.mustRun("deploy -e LEVEL=key");
    for (const commands of [
      ["compose down -v"],
      ["compose down", "compose down -v", "compose down -v"],
      ["delete -f compose.yaml --volumes"],
    ]) {
      for (const command of commands) await shop.mustRun(command);
      await shop.mustRun("deploy");
      expect(await shop.levelEnvByService()).toEqual({ db: "key" });
    }
    expect(await shop.mustRun("compose down -v")).toContain("the Secret wherry-settings-shop is kept");
    expect((await shop.mustRun("get secrets -n shop -o name")).trim()).toBe("secret/wherry-settings-shop");
  },
);

scenario("a removal remembers a writable file, so that another host cannot start without it", async (shop, cluster) => {
  const files = composeFile(service("db", { volumes: ["./app.db:/app.db"] }));
  const node = { ...projectDir, host: "node" as const };
  await cluster.writeProjectFiles(node, { ...files, "app.db": "rows" });
  await cluster.writeProjectFiles(projectDir, files);
  for (const removal of ["compose down", "delete -f compose.yaml"]) {
    for (const line of ["compose up -d", removal])
      expect(await cluster.wherry(node, line.split(" "), 200_000)).toMatchObject({ code: 0 });
    expect((await shop.run("compose up -d")).stderr).toContain("--allow data:db:/app.db");
  }
});
