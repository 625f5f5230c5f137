/** The server of one case of the tour, and an owner's shell on it. */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually, must } from "../../test/e2e/support/command.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { expectOutput } from "./operation.ts";

export interface Sizes {
  readonly apps: number;
  /** The size of the database's dump. */
  readonly megabytes: number;
  /** The number of small files outside volumes. */
  readonly files: number;
  readonly logLines: number;
}

export const passphrase = "a passphrase for the benchmark";
const timeoutMs = 3_600_000;

export class TourServer {
  readonly host: DockerInNamespace;
  readonly sizes: Sizes;
  readonly environment: Readonly<Record<string, string>>;
  /** Is disposed before the node stops. */
  readonly cleanup = new AsyncDisposableStack();

  /** `compose` is the path of Docker Compose. */
  constructor(host: DockerInNamespace, sizes: Sizes, compose: string) {
    this.host = host;
    this.sizes = sizes;
    symlinkSync(compose, this.path("bin", "docker-compose"));
    this.environment = {
      PATH: `${this.path("bin")}:${process.env.PATH}`,
      HOME: host.directory,
      KUBECONFIG: this.path("data", "kubeconfig.yaml"),
      DOCKER_HOST: `unix://${host.socket}`,
      WHERRY_BACKUP_PASSPHRASE: passphrase,
      NO_PROXY: "*",
      no_proxy: "*",
    };
  }

  path(...parts: string[]): string {
    return join(this.host.directory, ...parts);
  }

  write(directory: string, files: Readonly<Record<string, string>>): void {
    mkdirSync(this.path(directory), { recursive: true });
    for (const [name, text] of Object.entries(files)) writeFileSync(this.path(directory, name), text);
  }

  /** Runs a bash script in the server's directory and network, and resolves to its output. Rejects if it fails. */
  shell(script: string): Promise<string> {
    const bash = ["bash", "--norc", "-e", "-o", "pipefail", "-c", script];
    const options = { cwd: this.host.directory, env: this.environment, timeoutMs };
    return must("nsenter", [`--net=/var/run/netns/${this.host.name}`, ...bash], options);
  }

  /** Repeats a script until it succeeds and prints `expected`. For checks, because its pauses grow to a second. */
  async until(script: string, expected: string | RegExp): Promise<void> {
    const isPrinted = async () => {
      expectOutput(await this.shell(script), expected);
      return true;
    };
    await eventually(`${expected} from ${script}`, isPrinted, 120_000);
  }

  /** Writes out what earlier steps have left in the page cache, so that the next step does not pay for it. */
  async sync(): Promise<void> {
    await this.shell("sync --file-system .");
  }

  async containerOf(app: string, service: string): Promise<string> {
    const labels = [`io.kubernetes.pod.namespace=${app}`, `io.kubernetes.container.name=${service}`];
    const id = await this.shell(`docker ps --quiet ${labels.map((label) => `--filter label=${label}`).join(" ")}`);
    expectOutput(id, /^\w+\n$/);
    return id.trim();
  }
}
