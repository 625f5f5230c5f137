/**
 * A real server for the generated sequences of src/sim/workloads/deploys. This process must be in the host's network
 * namespace. It runs the command line itself, and reaches the containers' files through /proc, because starting a
 * process for each of these would cost more than the deploys.
 */
import { existsSync, statSync } from "node:fs";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { get } from "node:http";
import { dirname, join } from "node:path";
import Docker from "dockerode";
import { realClock } from "../../../src/env/real/clock.ts";
import { realDisk } from "../../../src/env/real/fs/disk.ts";
import { realLocalFiles } from "../../../src/env/real/fs/local_files.ts";
import { realCommandRunner } from "../../../src/env/real/host/command_runner.ts";
import { realHttpClient } from "../../../src/env/real/http/client.ts";
import { readListeningPorts } from "../../../src/env/real/net/listening_ports.ts";
import { realPki } from "../../../src/env/real/pki/pki.ts";
import { realRandom } from "../../../src/env/real/random.ts";
import { type CommandResult, type HostIo, runInProcess } from "../../../src/sim/command_line.ts";
import type {
  Checkout,
  Container,
  DeployCluster,
  Endpoint,
  Files,
} from "../../../src/sim/workloads/deploys/cluster.ts";
import { imageName, images, imageVolumePath } from "../../../src/sim/workloads/deploys/project.ts";
import { GitServer } from "./git_server.ts";

const nodeAddress = "192.0.2.10";
const responseTimeoutMs = 2000;

export class RealDeployCluster implements DeployCluster {
  readonly settleMs = 90_000;
  readonly #directory: string;
  readonly #docker: Docker;
  readonly #git: GitServer;
  /** The paths that were last written to each directory or repository. */
  readonly #written = new Map<string, string[]>();
  readonly #inspected = new Map<string, Promise<(Container & { readonly root: string }) | undefined>>();
  readonly #imageNames = new Map<string, string>();

  private constructor(directory: string, git: GitServer) {
    this.#directory = directory;
    this.#docker = new Docker({ socketPath: join(directory, "docker.sock") });
    this.#git = git;
  }

  /** `directory` belongs to a DockerInNamespace that runs a node and has `baseImage`. */
  static async connect(directory: string, baseImage: string): Promise<RealDeployCluster> {
    const cluster = new RealDeployCluster(directory, await GitServer.start());
    await cluster.#createImages(baseImage);
    return cluster;
  }

  close(): Promise<void> {
    return this.#git.destroy();
  }

  nowMs(): number {
    return Date.now();
  }

  sleep(ms: number): Promise<void> {
    return Bun.sleep(ms);
  }

  directoryOf({ host, project }: Checkout): string {
    return join(this.#directory, host, project);
  }

  async writeProjectFiles(checkout: Checkout, files: Files): Promise<void> {
    const directory = this.directoryOf(checkout);
    for (const path of this.#replace(directory, files)) await rm(join(directory, path), { force: true });
    for (const [path, text] of Object.entries(files)) {
      await mkdir(dirname(join(directory, path)), { recursive: true });
      await writeFile(join(directory, path), text);
    }
  }

  wherry(checkout: Checkout, argv: readonly string[], killAfterMs: number): Promise<CommandResult> {
    const dataDir = join(this.#directory, "data");
    const onNode: Partial<HostIo> = {
      runningNodeDataDir: async () => dataDir,
      commandRunner: realCommandRunner,
      listeningPorts: readListeningPorts,
    };
    const effects: HostIo = {
      ...{ clock: realClock, disk: realDisk, files: realLocalFiles, httpClient: realHttpClient },
      ...{ random: realRandom, pki: realPki(realClock, realRandom), workingDirectory: this.directoryOf(checkout) },
      environment: { KUBECONFIG: join(dataDir, "kubeconfig.yaml"), HOME: this.#directory },
      ...(checkout.host === "node" ? onNode : {}),
    };
    return runInProcess(argv, effects, { killAfterMs });
  }

  async post(path: string, body: object): Promise<string> {
    const read = (name: string) => readFile(join(this.#directory, "data", "pki", name), "utf8");
    const headers = {
      authorization: `Bearer ${(await read("admin.token")).trim()}`,
      "content-type": "application/json",
    };
    const init = { method: "POST", headers, body: JSON.stringify(body), tls: { ca: await read("ca.crt") } };
    // All sequences share one user's limit of requests in flight.
    for (const deadlineMs = Date.now() + this.settleMs; ; await Bun.sleep(500)) {
      const response = await fetch(`https://127.0.0.1:6443${path}`, init);
      const text = await response.text();
      if (response.status !== 429 || Date.now() > deadlineMs) return text;
    }
  }

  async push(repository: string, files: Files): Promise<string> {
    const deleted = this.#replace(repository, files).map((path) => [path, null]);
    await this.#git.push(repository, { ...Object.fromEntries(deleted), ...files });
    return this.#git.url(repository);
  }

  async containers(project: string): Promise<Container[]> {
    const listed = await this.#docker.listContainers();
    const found = await Promise.all(listed.map(({ Id }) => this.#inspect(Id)));
    // Docker lists a container for a moment after its process has exited.
    return found.flatMap((container) =>
      container?.environment.PROJECT === project && existsSync(`${container.root}/bin`) ? [container] : [],
    );
  }

  respondingService(endpoint: Endpoint): Promise<string | undefined> {
    const target =
      "host" in endpoint
        ? { host: nodeAddress, port: 80, headers: { host: endpoint.host } }
        : { host: endpoint.address === "node" ? nodeAddress : "127.0.0.1", port: endpoint.port };
    return new Promise((resolve) => {
      const options = { ...target, agent: false, signal: AbortSignal.timeout(responseTimeoutMs) };
      get(options, (response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk: Buffer) => chunks.push(chunk)).on("error", () => resolve(undefined));
        response.on("end", () => resolve(response.statusCode === 200 ? chunks.join("").trim() : undefined));
      }).on("error", () => resolve(undefined));
    });
  }

  /** Returns the paths that are no longer among the files. */
  #replace(key: string, files: Files): string[] {
    const before = this.#written.get(key) ?? [];
    this.#written.set(key, Object.keys(files));
    return before.filter((path) => !(path in files));
  }

  async #createImages(baseImage: string): Promise<void> {
    const container = await this.#docker.createContainer({ Image: baseImage });
    for (const image of images) {
      const [repo, tag] = imageName(image).split(/:(?=\d+$)/);
      const changes = `LABEL version=${tag}${image.startsWith("store") ? `\nVOLUME ${imageVolumePath}` : ""}`;
      const { Id: id } = await container.commit({ repo, tag, changes });
      this.#imageNames.set(id, imageName(image));
    }
    await container.remove();
  }

  #inspect(id: string) {
    const inspect = async () => {
      const { Config, Image, Mounts, State } = await this.#docker.getContainer(id).inspect();
      const root = `/proc/${State.Pid}/root`;
      const environment = Object.fromEntries((Config.Env ?? []).map((entry) => entry.split(/=(.*)/s, 2)));
      const paths = Mounts.filter(({ RW, Destination }) => RW && !/^\/(etc|dev)\//.test(Destination));
      const inodeOf = (path: string) => `inode ${statSync(root + path).dev}:${statSync(root + path).ino}`;
      return {
        ...{ id, root, environment, image: this.#imageNames.get(Image) ?? Image },
        writableMounts: new Map(paths.map(({ Destination }) => [Destination, inodeOf(Destination)])),
        read: (path: string) => readFile(root + path, "utf8").catch(() => undefined),
        write: (path: string, text: string) => writeFile(root + path, text),
      };
    };
    // The inspection fails if the container has exited in the meantime.
    const forget = () => void this.#inspected.delete(id);
    const found = this.#inspected.get(id) ?? inspect().catch(forget);
    this.#inspected.set(id, found);
    return found;
  }
}
