/**
 * Checks that the caller's RBAC permissions are enforced for building images and reading build logs, at every entry
 * point (CLI commands, the HTTP API and Git sources).
 */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { AdminApi, send } from "../../api_requests.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

const project = (step: string) => ({
  ...composeFile(service("web", { image: undefined, build: "." })),
  Dockerfile: `FROM scratch\n${step}`,
});

scenario("each entry point requires permission to build in the app's namespace", async (shop, cluster) => {
  for (const namespace of ["shop", "other"]) await shop.mustRun(`create namespace ${namespace}`);
  const editor = await new AdminApi(cluster.clock, () => cluster.node).createUserWithRole("shop", "edit");
  const user = "system:serviceaccount:shop:edit";
  const rules = [{ apiGroups: ["wherry"], resources: ["sources"], verbs: ["*"] }];
  await cluster.post("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles", { metadata: { name: "git" }, rules });
  await shop.mustRun(`create rolebinding git -n shop --role git --user ${user}`);
  const allowBuilds = (namespace: string) =>
    shop.mustRun(`create rolebinding builds -n ${namespace} --clusterrole wherry:builder --user ${user}`);

  const projectFiles = project("RUN exit 1");
  await cluster.writeProjectFiles(projectDir, projectFiles);
  const url = await cluster.push("shop", projectFiles);
  const body = { namespace: "shop", files: Object.entries(projectFiles).map(([path, text]) => ({ path, text })) };
  const entryPoints = [
    async () =>
      (await send(cluster.clock, cluster.node, editor, { method: "POST", path: `${deployPath}/apply`, body })).text,
    ...["build .", "deploy", "compose build", "compose up -d --build", `source add ${url}`].map((line) => async () => {
      const { stdout, stderr } = await shop.run(`${line} -n shop --as ${user}`);
      return `${line}: ${stdout}${stderr}`;
    }),
  ];
  await allowBuilds("other");
  for (const run of entryPoints) expect(await run()).toMatch(/builds|wherry:builder/);
  expect(cluster.buildCount()).toBe(0);
  await allowBuilds("shop");
  for (const run of entryPoints) expect(await run()).toContain("exit code: 1");
});

scenario(
  "reading a build log requires permission to read Secrets, and a rollback requires no build permission",
  async (shop, cluster) => {
    for (const level of ["1", "2"]) await shop.deploy(project(`ENV LEVEL=${level}\nRUN echo private-output`));
    const admin = new AdminApi(cluster.clock, () => cluster.node);
    const body = { id: { type: "compose", namespace: "shop", name: "shop" }, number: 1 };
    for (const [namespace, role, isAllowed] of [
      ["shop", "view", false],
      ["default", "edit", false],
      ["shop", "edit", true],
    ] as const) {
      const credential = await admin.createUserWithRole(namespace, role);
      const post = (action: string) =>
        send(cluster.clock, cluster.node, credential, { method: "POST", path: `${deployPath}/${action}`, body });
      const { stdout } = await shop.run(`releases shop 1 --as system:serviceaccount:${namespace}:${role}`);
      for (const text of [stdout, (await post("release-log")).text])
        expect(text.includes("private-output")).toBe(isAllowed);
      await post("rollback");
      expect(await shop.levelEnvByService()).toEqual({ web: isAllowed ? "1" : "2" });
    }
    expect(await shop.mustRun("get configmaps,events -A -o yaml")).not.toContain("private-output");
    expect(cluster.buildCount()).toBe(2);
  },
);
