/**
 * A fresh Debian host with systemd that gets Wherry from its package, and is later replaced by a restore on another
 * one. The commands for both are those of the tutorial.
 */

import assert from "node:assert/strict";
import { mkdir, mkdtemp, readFile, rename, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writePackages } from "../../../packaging/packages.ts";
import { installMissing } from "../../../scripts/docker.ts";
import { ArchiveRegistry } from "../../e2e/support/archive_registry.ts";
import { capture, eventually, must } from "../../e2e/support/command.ts";
import { DocPage } from "../../e2e/support/doc_page.ts";
import { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { buildImages } from "../load_images.ts";
import type { RealApp } from "../real_app.ts";
import { Visitor } from "../visitor.ts";
import { quoted } from "../year/host.ts";
import { installTools, shareTools } from "./host_tools.ts";
import { Ipv6Internet } from "./ipv6_internet.ts";

const timeoutMs = 900_000;
const passphrase = "WHERRY_BACKUP_PASSPHRASE='a passphrase made for the test'";

export class FreshServer {
  readonly tutorial = new DocPage("tutorials/first-site");
  /** Another machine on the server's network. A browser runs in the network namespace `network.name`. */
  readonly network: TestNetwork;
  /** Follows the site to the new host. */
  readonly visitor: Visitor;
  readonly registry: ArchiveRegistry;
  readonly #directory: string;
  readonly #domain: string;
  readonly #internet: Ipv6Internet | undefined;
  #host: SystemdHost;

  private constructor(directory: string, network: TestNetwork, domain: string, hasOnlyIpv6: boolean) {
    this.#directory = directory;
    this.#domain = domain;
    this.network = network;
    this.registry = new ArchiveRegistry(network.name);
    this.#internet = hasOnlyIpv6 ? new Ipv6Internet(network, directory) : undefined;
    this.#host = this.#hostAt(10);
    this.visitor = this.visitorOf(domain);
    this.visitor.address = this.urlHost;
  }

  /** A visitor of the first host. */
  visitorOf(domain: string): Visitor {
    const enter = `--net=/var/run/netns/${this.network.name}`;
    return new Visitor(
      {
        directory: this.#directory,
        client: (path, args, options) => capture("nsenter", [enter, path, ...args], options),
      },
      domain,
    );
  }

  /** The caller must call `destroy`. */
  static async create(domain: string, hasOnlyIpv6 = false): Promise<FreshServer> {
    installMissing({ restic: "restic", curl: "curl" }, console.log);
    await SystemdHost.prepare();
    const directory = await mkdtemp(join(tmpdir(), "wherry-journey-"));
    return new FreshServer(directory, await TestNetwork.create(`fresh-lan${process.pid}`), domain, hasOnlyIpv6);
  }

  /** The address of the current host. */
  get address(): string {
    return this.#host.address;
  }

  get urlHost(): string {
    return this.#internet ? `[${this.address}]` : this.address;
  }

  /** Whether a CA stands in for Let's Encrypt, which the host cannot reach. */
  get hasPublicCa(): boolean {
    return this.#internet !== undefined;
  }

  #hostAt(number: number): SystemdHost {
    const address = this.#internet ? `2001:db8::${number}` : `192.0.2.${number}`;
    return new SystemdHost(`f${number}-${process.pid}`, address, this.#directory, this.#shared);
  }

  get #shared(): string {
    return join(this.#directory, "shared");
  }

  /** Where this machine sees the host's /srv. */
  get #srv(): string {
    return join(this.#directory, this.#host.name, "data");
  }

  /** Runs a script as root in /srv, with the backup's passphrase set. Resolves to all its output, or rejects. */
  async run(script: string): Promise<string> {
    const { code, stdout } = await this.#host.attempt(`exec 2>&1; export ${passphrase}; cd /srv; ${script}`, {
      timeoutMs,
    });
    if (process.env.VERBOSE) console.log(`$ ${script}\n${stdout}`);
    if (code !== 0) throw new Error(`${script}\nexited with ${code}:\n${stdout}`);
    return stdout;
  }

  /** `path` is relative to /srv. */
  async write(path: string, text: string): Promise<void> {
    await mkdir(join(this.#srv, path, ".."), { recursive: true });
    await writeFile(join(this.#srv, path), text);
  }

  /** The host has no internet access, so it gets the recommended packages and `images` from this machine. */
  async install(images: RealApp["images"]): Promise<void> {
    const shared = this.#shared;
    await shareTools(shared);
    writePackages(executable, shared, [], { compress: false });
    const hasImages = Object.keys(images).length > 0;
    const built = hasImages ? buildImages(images) : {};
    if (this.#internet) await this.#internet.start(built);
    else {
      if (hasImages)
        await must("docker", ["save", "-o", join(shared, "images.tar"), ...Object.values(built)], { timeoutMs });
      await this.network.inside("ip", "address", "add", "192.0.2.1/24", "dev", "wharf0");
    }
    await this.#boot();
    // On the host's overlay file system, the builder would copy every layer in full.
    await this.run("mkdir data /var/lib/wherry; mount --bind data /var/lib/wherry");
    const tags = Object.entries(built).map(([usualName, image]) => `docker tag ${image} ${usualName}`);
    if (!this.#internet && hasImages) await this.run(["docker load -q -i /shared/images.tar", ...tags].join("; "));
    await this.run(`cd /shared; ${this.tutorial.script("apt install")}`);
    await eventually("the server", () => this.#host.run("wherry get --raw /readyz"), 120_000);
  }

  /** Serves the images from the network's router, and resolves to the registry's address. */
  async startRegistry(images: readonly string[]): Promise<string> {
    const built = buildImages(Object.fromEntries(images.map((image) => [image, image])));
    await this.network.inside("ip", "link", "set", "lo", "up");
    await this.registry.start(join(this.#directory, "registry"), ["docker", "save", ...Object.values(built)]);
    const address = "192.0.2.1:5000";
    const settings = JSON.stringify({ "insecure-registries": [address] });
    await this.run(`mkdir -p /etc/docker; echo '${settings}' >/etc/docker/daemon.json; systemctl reload docker`);
    return address;
  }

  /** Reboots the first host. */
  async reboot(): Promise<void> {
    await this.run("printf '%s none bind\\n' '/srv/data /var/lib/wherry' '/srv/backups /mnt/backups' >>/etc/fstab");
    await this.#host.reboot();
  }

  async #boot(): Promise<void> {
    await this.#host.create(this.network);
    await this.#internet?.point(this.#domain, this.address);
    await this.#host.run(`${this.#internet?.hostSetup ?? ""}
      ${installTools}
      # Gitea mounts this file, and the host has no tzdata.
      echo Etc/UTC >/etc/timezone
      mkdir -p /srv/backups /mnt/backups
      mount --bind /srv/backups /mnt/backups`);
  }

  /** Waits until the next backup is due at night, and checks that the last one is complete. */
  async awaitNightlyBackup(): Promise<void> {
    const report = await eventually(
      "the first backup",
      async () => {
        await Bun.sleep(2000);
        const output = await this.#host.run("wherry backup schedule 2>&1");
        return /^last: .* next: \S+T03:00:00/m.test(output) && !output.includes("has been running") && output;
      },
      timeoutMs,
    );
    assert.doesNotMatch(report, /warning/i);
  }

  /** Checks that HTTP redirects to HTTPS, and that the certificate is from the CA that the first host had. */
  async checkHttps(): Promise<void> {
    const ca = join(this.#directory, "ca.crt");
    const read = "wherry get configmap wherry-internal-authority -n kube-public -o jsonpath='{.data.ca\\.crt}'";
    await readFile(ca).catch(async () => writeFile(ca, await (this.#internet?.rootPem() ?? this.#host.run(read))));
    const resolve = [80, 443].flatMap((port) => ["--resolve", `${this.#domain}:${port}:${this.urlHost}`]);
    const flags = ["-fsSL", "--noproxy", "*", "--cacert", ca, "-o", "/dev/null", "-w", "%{url_effective}"];
    const url = await this.network.inside("curl", ...flags, ...resolve, `http://${this.#domain}/`);
    assert(url.startsWith(`https://${this.#domain}/`), `HTTP led to ${url}`);
  }

  /**
   * Takes a backup, and destroys the host. The new one gets only the backups. Waits for its site and first backup.
   * With the console's `key`, which becomes /srv/key.txt, the caller has taken the backup.
   */
  async restoreOnNewHost(key?: string): Promise<void> {
    if (key === undefined) await this.run(this.tutorial.command("backup now"));
    await this.#host.destroy();
    const backups = join(this.#srv, "backups");
    this.#host = this.#hostAt(20);
    await mkdir(this.#srv, { recursive: true });
    await rename(backups, join(this.#srv, "backups"));
    await this.#boot();
    const restore = this.tutorial.command("wherry restore");
    if (key !== undefined) await this.write("key.txt", key);
    const command = key === undefined ? restore : `env -u WHERRY_BACKUP_PASSPHRASE ${restore} --identity /srv/key.txt`;
    // The restore asks on a terminal whether this server replaces the original.
    const answered = `echo y | script -qec ${quoted(command)} /dev/null`;
    await this.run(`cd /shared; ${this.tutorial.script("wherry restore", { [restore]: answered })}`);
    this.visitor.address = this.urlHost;
    await this.visitor.forgetCookies();
    await eventually("the restored site", () => this.visitor.read("/"), 300_000);
    await this.awaitNightlyBackup();
    await eventually("a healthy status", () => this.#host.run("wherry status"), 120_000);
  }

  /** What explains a failure. */
  describe(): Promise<string> {
    return this.run("wherry status || true; journalctl -n 30 -u wherry").catch(String);
  }

  async destroy(): Promise<void> {
    await this.#host.destroy();
    this.#internet?.stop();
    this.registry.stop();
    await this.network.destroy();
    await must("rm", ["-rf", this.#directory], { timeoutMs });
  }
}
