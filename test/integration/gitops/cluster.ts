/** One node with a Git server in a pod, and the steps that every GitOps tool must pass on it. */
import { eventually } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";

const timeoutMs = 300_000;
const serveGit = `
mkdir -p /srv/cgi-bin
printf '#!/bin/sh\\nGIT_PROJECT_ROOT=/srv GIT_HTTP_EXPORT_ALL=1 exec /usr/lib/git-core/git-http-backend\\n' >/srv/cgi-bin/git
chmod +x /srv/cgi-bin/git
exec httpd -f -p 80 -h /srv`;

function application(version: string, hasSettings: boolean): string {
  const deployment = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - {name: web, image: "git:test", command: [sleep, "9999"], env: [{name: VERSION, value: "${version}"}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
`;
  const settings = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {colour: blue}\n";
  return hasSettings ? deployment + settings : deployment;
}

export interface GitOpsTool {
  /** Also the name of its repository, and of the namespace that it deploys to. */
  readonly name: string;
  install(cluster: Cluster): Promise<void>;
  /** Starts syncing the repository, with pruning and drift correction. */
  track(cluster: Cluster, url: string): Promise<void>;
  /** Whether the tool reports the commit as applied and healthy. */
  isHealthyAt(cluster: Cluster, commit: string): Promise<boolean>;
  /** Deletes the object that `track` created. */
  untrack(cluster: Cluster): Promise<void>;
}

export class Cluster {
  readonly #host: DockerInNamespace;

  constructor(host: DockerInNamespace) {
    this.#host = host;
  }

  async kubectl(args: readonly string[], input?: string): Promise<string> {
    const { code, stdout, stderr } = await this.#host.kubectl(args, input);
    if (code !== 0) throw new Error(`kubectl ${args.join(" ")} exited with ${code}: ${stderr}`);
    return stdout.trim();
  }

  get(namespace: string, object: string, jsonPath: string): Promise<string> {
    return this.kubectl(["-n", namespace, "get", object, "--ignore-not-found", "-o", `jsonpath=${jsonPath}`]);
  }

  async waitForPods(namespace: string): Promise<void> {
    await this.kubectl(["-n", namespace, "rollout", "status", "deployment,statefulset", "--timeout=300s"]);
  }

  async startGitServer(): Promise<void> {
    await this.kubectl(["create", "deployment", "git", "--image=git:test", "--", "sh", "-c", serveGit]);
    await this.kubectl(["expose", "deployment", "git", "--port=80"]);
    await this.waitForPods("default");
  }

  /** Resolves to the commit ID. */
  #commit(repository: string, manifest: string): Promise<string> {
    const script = `git init -q -b main /srv/${repository} 2>/dev/null && cd /srv/${repository} && cat >app.yaml &&
      git add app.yaml && git -c user.name=test -c user.email=test@example.com commit -qm update && git rev-parse HEAD`;
    return this.kubectl(["exec", "-i", "deployment/git", "--", "sh", "-c", script], manifest);
  }

  async check(tool: GitOpsTool): Promise<void> {
    const { name } = tool;
    const step = async (title: string, condition: () => Promise<boolean>) => {
      await eventually(`${name}: ${title}`, condition, timeoutMs);
      console.log(`ok ${name}: ${title}`);
    };
    const has = async (object: string) => (await this.get(name, object, "{.metadata.name}")) !== "";
    const runs = async (commit: string, version: string) =>
      (await tool.isHealthyAt(this, commit)) &&
      (await this.get(name, "pods", "{.items[*].spec.containers[0].env[0].value}")) === `${version} ${version}`;

    await tool.install(this);
    console.log(`ok ${name}: its pods become ready`);
    await this.kubectl(["create", "namespace", name]);
    const first = await this.#commit(name, application("1", true));
    await tool.track(this, `http://git.default.svc/cgi-bin/git/${name}`);
    await step("deploys a commit", async () => (await runs(first, "1")) && has("configmap/settings"));

    await this.kubectl(["-n", name, "scale", "deployment/web", "--replicas=1"]);
    await this.kubectl(["-n", name, "delete", "service/web"]);
    await step("reverts manual changes", async () => (await has("service/web")) && runs(first, "1"));

    await this.#host.stopNode("SIGKILL");
    await this.#host.startNode();
    const second = await this.#commit(name, application("2", false));
    await step("rolls out a commit after a crash of the server", () => runs(second, "2"));
    await step("prunes a removed object", async () => !(await has("configmap/settings")));

    await tool.untrack(this);
    await step("removes the application", async () => !(await has("deployment/web")) && !(await has("service/web")));
  }
}
