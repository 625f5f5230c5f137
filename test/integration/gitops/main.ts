/**
 * Runs Flux and Argo CD as pods, from their own manifests, on dist/wherry in a network namespace. It needs root, Docker
 * and Go, and is run by hand: `bun run gitops [flux|argo-cd]`. The first run compiles both tools.
 */
import Docker from "dockerode";
import { z } from "zod";
import { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { argoCd } from "./argo_cd.ts";
import { loadArgoImages, loadFluxImages, loadGitImage } from "./build.ts";
import { Cluster } from "./cluster.ts";
import { flux } from "./flux.ts";

const tools = {
  flux: { tool: flux, loadImages: loadFluxImages },
  "argo-cd": { tool: argoCd, loadImages: loadArgoImages },
};
const ToolName = z.enum(["flux", "argo-cd"]);
const names = process.argv.length > 2 ? ToolName.array().parse(process.argv.slice(2)) : ToolName.options;

const host = await DockerInNamespace.create("gitops");
const cluster = new Cluster(host);
try {
  await host.startDocker();
  const docker = new Docker({ socketPath: host.socket });
  for (const name of names) await tools[name].loadImages(docker);
  await loadGitImage(docker);
  await host.startNode();
  await cluster.startGitServer();
  for (const name of names) await cluster.check(tools[name].tool);
} catch (error) {
  console.error(host.nodeLog().slice(-5000), (await host.wherry("why", "--all-namespaces")).stdout);
  throw error;
} finally {
  await host.destroy();
}
