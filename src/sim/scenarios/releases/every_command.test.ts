/** Tests what a deploy does whichever command starts it. */
import { expect } from "bun:test";
import { composeFile, image, scenario, service } from "../shop.test_support.ts";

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
