import { mkdirSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { sourceOf } from "./build.ts";
import type { GitOpsTool } from "./cluster.ts";

const namespace = "flux-system";

export const flux: GitOpsTool = {
  name: "flux",

  async install(cluster) {
    await cluster.kubectl(["create", "namespace", namespace]);
    // Like kustomize-controller's config/default, but with local manifests for source-controller instead of a download.
    const [source, kustomize] = [sourceOf("source-controller"), sourceOf("kustomize-controller")];
    const overlay = join(kustomize, "config/local");
    const resources = [source, kustomize]
      .flatMap((module) => [join(module, "config/crd"), join(module, "config/manager")])
      .map((path) => relative(overlay, path));
    mkdirSync(overlay, { recursive: true });
    const kustomization = { namespace, resources: [...resources, "../rbac"] };
    writeFileSync(join(overlay, "kustomization.yaml"), JSON.stringify(kustomization));
    await cluster.kubectl(["apply", "--server-side", "-k", overlay]);
    await cluster.waitForPods(namespace);
  },

  async track(cluster, url) {
    const objects = `
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: web}
spec: {url: "${url}", interval: 5s, ref: {branch: main}}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: web}
spec:
  {sourceRef: {kind: GitRepository, name: web}, targetNamespace: flux, interval: 5s, timeout: 1m, prune: true, wait: true}
`;
    await cluster.kubectl(["-n", namespace, "apply", "-f", "-"], objects);
  },

  async isHealthyAt(cluster, commit) {
    const status = '{.status.lastAppliedRevision} {.status.conditions[?(@.type=="Ready")].status}';
    return (await cluster.get(namespace, "kustomization/web", status)) === `main@sha1:${commit} True`;
  },

  async untrack(cluster) {
    await cluster.kubectl(["-n", namespace, "delete", "kustomization/web", "--timeout=120s"]);
  },
};
