/**
 * One server with systemd, with its own disk and a memory limit, so that using them up harms nothing else. It starts as
 * a container, and can move to a VM.
 */
import { execFileSync } from "node:child_process";
import { cp, mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemdUnit } from "../../../packaging/systemd_unit.ts";
import { debianDocker, pathForBuilds } from "../../../scripts/docker_releases.ts";
import { capture, eventually, must } from "../../e2e/support/command.ts";
import { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { SystemdHost } from "../../e2e/support/systemd_host.ts";
import type { AppHost } from "../app_host.ts";
import type { RealApp } from "../real_app.ts";
import { containerHost, type Host, quoted, startVmHost } from "./host.ts";

const imagePrefix = "localhost:5000";
const address = "192.0.2.10";
const memoryMb = 3072;

export class Server {
  host: Host;
  readonly #container: SystemdHost;
  readonly #directory: string;
  readonly #network: TestNetwork;

  private constructor(directory: string, network: TestNetwork) {
    this.#directory = directory;
    this.#network = network;
    this.#container = new SystemdHost(`year${process.pid}`, address, this.#disk, this.#shared);
    this.host = containerHost(this.#container);
  }

  /** The caller must call `destroy`, even if `start` fails. */
  static async create(): Promise<Server> {
    await SystemdHost.prepare();
    const directory = await mkdtemp(join(tmpdir(), "wherry-year-"));
    return new Server(directory, await TestNetwork.create(`year-lan${process.pid}`));
  }

  get #disk(): string {
    return join(this.#directory, "disk");
  }

  get #diskImage(): string {
    return join(this.#directory, "disk.img");
  }

  get #shared(): string {
    return join(this.#disk, "shared");
  }

  /** Runs `wherry` in the container, where the directory is /srv. */
  get owner(): AppHost {
    const directory = join(this.#disk, this.#container.name, "data");
    return {
      directory,
      client: (_path, args, { cwd = directory, timeoutMs = 60_000 } = {}) => {
        const command = `cd ${quoted(cwd.replace(directory, "/srv"))}; wherry ${args.map(quoted).join(" ")}`;
        return this.#container.attempt(command, { timeoutMs });
      },
    };
  }

  /** Runs commands on another machine of the server's network. */
  async neighbour(name: string): Promise<AppHost> {
    const directory = join(this.#directory, name);
    await mkdir(directory);
    const enter = `--net=/var/run/netns/${this.#network.name}`;
    return { directory, client: (path, args, options) => capture("nsenter", [enter, path, ...args], options) };
  }

  /** Boots the host, and starts `firstExecutable` as a service. /shared has the newest Docker and dist/wherry. */
  async start(firstExecutable: string): Promise<void> {
    const image = this.#diskImage;
    await mkdir(this.#disk);
    await must("mkfs.ext4", ["-q", "-m0", "-E", "lazy_itable_init=1,lazy_journal_init=1", image, "30G"]);
    await must("mount", ["-o", "loop,noinit_itable", image, this.#disk]);
    await mkdir(this.#shared);
    await cp(firstExecutable, join(this.#shared, "first"), { dereference: true });
    await cp(executable, join(this.#shared, "wherry"), { dereference: true });
    for (const directory of pathForBuilds().split(":", 2))
      await cp(directory, join(this.#shared, "docker"), { recursive: true });
    await cp(debianDocker("trixie"), join(this.#shared, "first-docker"), { recursive: true });
    await this.#network.inside("ip", "address", "add", "192.0.2.1/24", "dev", "wharf0");
    await this.#container.create(this.#network);
    this.#container.limitMemory(memoryMb * 1024 ** 2);
    // Debian 13's Docker, as in the VM. Debian 12's cannot start a builder if this machine lacks any capability.
    await this.host.run(`
      for path in /shared/first-docker/*; do install $path "$(command -v $(basename $path))"; done
      install /shared/docker/docker-buildx /usr/local/bin
      systemctl restart containerd docker`);
    await this.#installWherry();
  }

  async #installWherry(): Promise<void> {
    await this.host.run(
      `
      # Gitea mounts this file, and the host has no tzdata.
      echo Etc/UTC >/etc/timezone
      install /shared/first /usr/local/bin/wherry
      cat >/etc/systemd/system/wherry.service
      systemctl enable --now wherry`,
      systemdUnit(),
    );
    await eventually("the server", () => this.host.run("wherry get --raw /readyz"), 300_000 * this.host.slowness);
  }

  /**
   * Shuts the container down, and starts a VM with its name, its address and its data. Under emulation, loading the
   * images and building would take far longer than the events.
   */
  async moveToVm(): Promise<void> {
    const { name } = this.#container;
    await this.#container.shutDown();
    await this.#container.destroy();
    // This completes the image even if another mount namespace has a copy of the mount.
    await must("mount", ["-o", "remount,ro", this.#disk]);
    const mounts = {
      "/shared": "shared",
      "/srv": `${name}/data`,
      "/var/lib/docker": `${name}/docker`,
      "/var/lib/wherry": `${name}/upper/var/lib/wherry`,
    };
    this.host = await startVmHost({ name, memoryMb, network: this.#network, disk: this.#diskImage, mounts });
    await this.host.setAddress(address);
    await this.#installWherry();
  }

  async loadImages(apps: readonly RealApp[]): Promise<void> {
    const images = Object.entries(Object.assign({}, ...apps.map((app) => app.images)) as RealApp["images"]);
    const recipes = new Set(images.map(([, image]) => image.replace(/:.*/, "")));
    const env = { ...process.env, PREFIX: imagePrefix };
    execFileSync(join(import.meta.dirname, "../images/build.sh"), [...recipes], { env, stdio: "inherit" });
    const archive = join(this.#shared, "images.tar");
    const timeoutMs = 900_000;
    await must("docker", ["save", "-o", archive, ...images.map(([, image]) => `${imagePrefix}/${image}`)], {
      timeoutMs,
    });
    const tags = images.map(([usualName, image]) => `docker tag ${imagePrefix}/${image} ${usualName}`);
    const { code, stderr } = await this.host.attempt(`docker load -i /shared/images.tar; ${tags.join("; ")}`, {
      timeoutMs,
    });
    if (code !== 0) throw new Error(`Cannot load the images: ${stderr}`);
    await rm(archive);
  }

  async destroy(): Promise<void> {
    await this.host.destroy();
    await this.#network.destroy();
    await capture("umount", ["--lazy", this.#disk]);
    await rm(this.#directory, { recursive: true, force: true });
  }
}
