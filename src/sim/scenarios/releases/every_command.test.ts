/** Tests what a deploy does whichever command starts it. */
import { expect } from "bun:test";
import { composeFile, image, projectDir, scenario, service } from "../shop.test_support.ts";

const onServer = { host: "node", project: "shop" } as const;

const ingress = {
  apiVersion: "networking.k8s.io/v1",
  kind: "Ingress",
  metadata: { name: "site" },
  spec: {
    rules: [
      {
        host: "site.test",
        http: {
          paths: [{ path: "/", pathType: "Prefix", backend: { service: { name: "site", port: { number: 80 } } } }],
        },
      },
    ],
  },
};
const labels = { "traefik.http.routers.web.rule": "Host(`shop.test`)" };
const files = { ...composeFile(service("web", { expose: [80], labels })), "site.json": JSON.stringify(ingress) };

for (const line of [
  "deploy",
  "compose up -d",
  "apply -f compose.yaml",
  `deploy --image ${image} --name site --host site.test --port 80`,
  "deploy -f site.json --name site",
])
  scenario(`${line} notes a gap in the firewall, and an --allow that is not needed`, async (_, cluster) => {
    cluster.dockerUserRules = ["-A DOCKER-USER -i eth0 -p tcp --dport 5432 -j DROP"];
    await cluster.writeProjectFiles(onServer, files);
    const { stderr } = await cluster.wherry(onServer, `${line} --allow data:gone`.split(" "), 600_000);
    expect(stderr).toContain("rules in DOCKER-USER do not cover domains");
    expect(stderr.split("--allow data:gone matches no hazard")).toHaveLength(2);
  });

scenario("every command that deploys a checkout records its commit", async (shop, cluster) => {
  const git = { id: "", status: "" };
  cluster.clientPrograms = {
    start: (_, args) => ({
      output: (async function* () {
        if (args.includes("ls-tree")) yield Buffer.from("compose.yaml\n");
        if (args.includes("log")) yield Buffer.from(`${git.id}\nAda\nAdd a page\n`);
        if (args.includes("status")) yield Buffer.from(git.status);
      })(),
      exited: Promise.resolve({ code: 0, stderr: "" }),
    }),
  };
  for (const [level, line] of ["deploy", "compose up -d", "apply -f compose.yaml -n shop"].entries()) {
    git.id = String(level).repeat(40);
    git.status = level === 1 ? " M compose.yaml\n" : "";
    const project = composeFile(service("web", { environment: { LEVEL: `${level}` } }));
    await cluster.writeProjectFiles(projectDir, { ...project, ".git/HEAD": "" });
    await shop.mustRun(line);
    const [newest] = JSON.parse(await shop.mustRun("releases shop -o json")).items;
    expect(newest, line).toMatchObject({ number: level + 1, commit: { id: git.id, hasUncommittedFiles: level === 1 } });
  }
});

scenario("a deploy names what a removed service leaves open, and lists no unchanged object", async (shop, cluster) => {
  const web = (LEVEL: string) => service("web", { environment: { LEVEL } });
  const admin = service("admin", { ports: ["8080:80"], command: "sim listen 0.0.0.0:80 200" });
  await cluster.writeProjectFiles(projectDir, composeFile(web("1"), admin));
  await shop.mustRun("deploy");
  await cluster.writeProjectFiles(projectDir, composeFile(web("2")));
  const { stdout, stderr } = await shop.run("deploy");
  expect(stderr).toMatch(/admin is no longer in the files.*--remove-orphans/);
  expect(stdout).toMatch(/:8080$/m);
  const events = await shop.mustRun("deploy --remove-orphans -o json");
  expect(events).toContain('"action":"delete"');
  expect(events).not.toMatch(/:8080|"action":"unchanged"/);
});
