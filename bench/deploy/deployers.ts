/** One Compose project in Git, and the two tools that deploy it: a source of Wherry, and Docker Compose. */
import { createHmac, randomUUID } from "node:crypto";
import { join } from "node:path";
import { WebhookSetup } from "../../src/apps/sources/definition/webhook.ts";
import type { FileChanges, GitServer } from "../../test/e2e/support/git_server.ts";
import type { UserShell } from "../../test/e2e/support/user_shell.ts";

export interface Deployer {
  /** Also the name of its repository. */
  readonly name: string;
  readonly url: string;
  /** Starts to deploy a commit that has been pushed. */
  deploy(commit: string): Promise<unknown>;
  /** Resolves when only the new version runs. */
  settle(): Promise<unknown>;
}

const hostAddress = "192.0.2.10";

/** Each build runs step.sh. The stop signal is set because httpd ignores SIGTERM, which would cost Compose 10 s. */
const projectFiles = (port: number, megabytes: number): FileChanges => ({
  "compose.yaml": `services:\n  web:\n    build: .\n    restart: always\n    ports: ["${port}:80"]\n`,
  Dockerfile: `FROM busybox:1.36
RUN head -c ${megabytes * 1e6} /dev/urandom >/dependencies
COPY index.html step.sh /www/
RUN sh /www/step.sh
STOPSIGNAL SIGKILL
CMD ["httpd", "-f", "-h", "/www"]
`,
  "index.html": "first",
  "step.sh": "",
});

/** Deploys the first version, and enables the source's webhook. */
export async function wherryDeployer(shell: UserShell, git: GitServer, megabytes: number): Promise<Deployer> {
  const [name, port] = ["with-wherry", 8081];
  await git.push(name, projectFiles(port, megabytes));
  await shell.run(`wherry source add ${git.url(name)}`);
  const { path, secret } = WebhookSetup.parse(JSON.parse(await shell.run(`wherry source webhook ${name} -o json`)));
  return {
    name,
    url: `http://${hostAddress}:${port}/`,
    deploy(commit) {
      const body = JSON.stringify({ ref: "refs/heads/main", after: commit });
      const headers = [
        ...["Content-Type: application/json", "X-GitHub-Event: push", `X-GitHub-Delivery: ${randomUUID()}`],
        `X-Hub-Signature-256: sha256=${createHmac("sha256", secret).update(body).digest("hex")}`,
      ].map((header) => `-H '${header}'`);
      return shell.run(`curl -fsSk ${headers.join(" ")} -d '${body}' https://127.0.0.1:6443${path}`);
    },
    settle: () => shell.until(`wherry get pods -n ${name} -o name`, /^\S+\n$/),
  };
}

/** Deploys the first version with the Docker Compose executable at `compose`. */
export async function composeDeployer(
  shell: UserShell,
  git: GitServer,
  megabytes: number,
  compose: string,
): Promise<Deployer> {
  const [name, port] = ["with-compose", 8082];
  await git.push(name, projectFiles(port, megabytes));
  const deploy = () => shell.run(`${compose} up --build --detach`, { cwd: join(git.directory, name) });
  await deploy();
  return { name, url: `http://${hostAddress}:${port}/`, deploy, settle: async () => {} };
}
