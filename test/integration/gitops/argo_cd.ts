import { join } from "node:path";
import { sourceOf } from "./build.ts";
import type { GitOpsTool } from "./cluster.ts";

const namespace = "argocd";

export const argoCd: GitOpsTool = {
  name: "argo-cd",

  async install(cluster) {
    await cluster.kubectl(["create", "namespace", namespace]);
    const manifest = join(sourceOf("argocd"), "manifests/core-install.yaml");
    await cluster.kubectl(["-n", namespace, "apply", "--server-side", "-f", manifest]);
    // The controller needs this key. Only Argo CD's API server generates it, and the core installation has none.
    const secretKey = JSON.stringify({ stringData: { "server.secretkey": "test" } });
    await cluster.kubectl(["-n", namespace, "patch", "secret/argocd-secret", "-p", secretKey]);
    await cluster.waitForPods(namespace);
  },

  async track(cluster, url) {
    const objects = `
apiVersion: argoproj.io/v1alpha1
kind: AppProject
metadata: {name: default}
spec: {sourceRepos: ["*"], destinations: [{server: "*", namespace: "*"}]}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: web, finalizers: [resources-finalizer.argocd.argoproj.io]}
spec:
  project: default
  source: {repoURL: "${url}", targetRevision: main, path: .}
  destination: {server: "https://kubernetes.default.svc", namespace: argo-cd}
  syncPolicy: {automated: {prune: true, selfHeal: true}}
`;
    await cluster.kubectl(["-n", namespace, "apply", "-f", "-"], objects);
  },

  /** Argo CD polls Git only every three minutes, so this requests a refresh until it has seen the commit. */
  async isHealthyAt(cluster, commit) {
    const path = "{.status.sync.revision} {.status.sync.status} {.status.health.status}";
    const status = await cluster.get(namespace, "application/web", path);
    const refresh = ["annotate", "--overwrite", "application/web", "argocd.argoproj.io/refresh=normal"];
    if (!status.startsWith(commit)) await cluster.kubectl(["-n", namespace, ...refresh]);
    return status === `${commit} Synced Healthy`;
  },

  async untrack(cluster) {
    await cluster.kubectl(["-n", namespace, "delete", "application/web", "--timeout=120s"]);
  },
};
