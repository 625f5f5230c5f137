/** Three hosts with systemd on one switch. Its directory has all its state, so that a later process can continue. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { writePackages } from "../../../packaging/packages.ts";
import { installMissing } from "../../../scripts/docker.ts";
import { poolImageName } from "../../../src/data/volumes/pool/pool_files.ts";
import { capture, eventually, must } from "../../e2e/support/command.ts";
import { DocPage } from "../../e2e/support/doc_page.ts";
import { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { killHost } from "../../e2e/support/host_processes.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { installTools, shareTools } from "../journeys/host_tools.ts";
import { Visitor } from "../visitor.ts";
import { Internet } from "./internet.ts";

const Notes = z.object({
  passedStages: z.string().array().default([]),
  wordpressPassword: z.string().default(""),
  /** The writes that the sites have acknowledged, and that no failover was allowed to lose. */
  writes: z.object({ domain: z.string(), path: z.string(), text: z.string(), atMs: z.number() }).array().default([]),
  /** The confirmed writes that a failover without `--sync-writes` has lost. */
  lostWrites: z.string().array().default([]),
});
export type Write = z.infer<typeof Notes>["writes"][number];

export type Stages = Readonly<Record<string, (lab: Lab) => Promise<void>>>;

const timeoutMs = 1_800_000;
const passphrase = "WHERRY_BACKUP_PASSPHRASE='a passphrase made for the test'";
/** systemd-nspawn gives a host an empty /dev, and replicated volumes need a loop device. */
const loopDevices = [
  "c /dev/loop-control 0600 - - - 10:237",
  ...Array.from({ length: 64 }, (_, number) => `b /dev/loop${number} 0600 - - - 7:${number}`),
].join("\n");

export class Lab {
  readonly tutorial = new DocPage("tutorials/three-servers");
  readonly network: TestNetwork;
  readonly internet: Internet;
  readonly hosts: readonly [SystemdHost, SystemdHost, SystemdHost];
  readonly notes: z.infer<typeof Notes>;
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
    this.network = new TestNetwork(`t${Bun.hash(directory).toString(36).slice(0, 5)}`);
    this.internet = new Internet(this.network, this.shared);
    const host = (number: number) => {
      const name = `${this.network.name}-${number}`;
      // On the host's overlay file system, the builder would copy every layer in full.
      const binds = { "/mnt/backups": join(directory, "backups"), "/var/lib/wherry": join(directory, name, "wherry") };
      return new SystemdHost(name, `192.0.2.1${number}`, directory, this.shared, { binds, outlivesProcess: true });
    };
    this.hosts = [host(1), host(2), host(3)];
    this.notes = Notes.parse(existsSync(this.#notesPath) ? JSON.parse(readFileSync(this.#notesPath, "utf8")) : {});
  }

  get shared(): string {
    return join(this.#directory, "shared");
  }

  get #notesPath(): string {
    return join(this.#directory, "notes.json");
  }

  saveNotes(): void {
    writeFileSync(this.#notesPath, JSON.stringify(this.notes));
  }

  /** Boots the hosts, without Wherry. */
  async create(): Promise<void> {
    installMissing({ restic: "restic", curl: "curl" }, console.log);
    await SystemdHost.prepare();
    const packages = join(this.shared, "packages");
    mkdirSync(packages, { recursive: true });
    await shareTools(this.shared);
    await must("apt-get", ["download", "-qq", "btrfs-progs", "liblzo2-2", "libext2fs2"], { cwd: packages });
    await TestNetwork.create(this.network.name);
    await this.internet.start();
    for (const host of this.hosts) {
      await host.create(this.network);
      // A watchdog would reboot this machine, whose kernel the hosts share.
      await host.run(`${this.internet.hostSetup}
        echo WHERRY_WATCHDOG_DEVICE=none >>/etc/default/wherry
        echo '${loopDevices}' >/etc/tmpfiles.d/loop.conf; systemd-tmpfiles --create /etc/tmpfiles.d/loop.conf
        ${installTools}`);
    }
  }

  /**
   * Cuts the power, and drops what the host's pool has not synced. The kernel outlives the host and would write that
   * at the unmount, so the pool's image is immutable until then. The host's other files keep their unsynced writes.
   */
  async cutPowerAndPool(host: SystemdHost): Promise<void> {
    const image = join(this.#directory, host.name, "wherry", poolImageName);
    if (!existsSync(image)) return host.cutPower(this.network);
    await this.network.setLink(host.name, "down");
    await must("chattr", ["+i", image]);
    try {
      await host.cutPower(this.network);
      await eventually(`${image} to be detached`, async () => (await must("losetup", ["--associated", image])) === "");
    } finally {
      await must("chattr", ["-i", image]);
    }
  }

  /** Packages an executable, and returns the directory in which the hosts find the package. */
  sharePackage(name: string, path = executable): string {
    mkdirSync(join(this.shared, name), { recursive: true });
    writePackages(path, join(this.shared, name), [], { compress: false });
    return `/shared/${name}`;
  }

  /** Runs the tutorial's next installation. The hosts reach no mirror, and two builds may have the same version. */
  install(host: SystemdHost, directory: string, script: string): Promise<string> {
    const offline = script
      .replace("apt install", "apt install -y --reinstall --allow-downgrades")
      .replace("btrfs-progs", "/shared/packages/*.deb");
    return this.run(host, `cd ${directory}; ${offline}`);
  }

  /** Gives the hosts images of this machine, which are named by the names that they get. */
  async loadImages(hosts: readonly SystemdHost[], images: Readonly<Record<string, string>>): Promise<void> {
    const archive = join(this.shared, "images.tar");
    await must("docker", ["save", "-o", archive, ...Object.values(images)], { timeoutMs });
    const tags = Object.entries(images).map(([name, image]) => `docker tag ${image} ${name}`);
    for (const host of hosts) await this.run(host, ["docker load -q -i /shared/images.tar", ...tags].join("; "));
  }

  /** Pastes the command that `token create` prints on the first host. */
  async join(host: SystemdHost, role: "server" | "witness"): Promise<void> {
    const printed = await this.run(this.hosts[0], this.tutorial.command(`token create --role ${role}`));
    const command = /wherry join .*/.exec(printed)?.[0];
    assert(command, `no command to paste in: ${printed}`);
    await this.run(host, command);
  }

  /** Runs a script as root in /srv, with the backup's passphrase set. Resolves to all its output, or rejects. */
  async run(host: SystemdHost, script: string): Promise<string> {
    const { code, stdout } = await host.attempt(`exec 2>&1; export ${passphrase}; cd /srv; ${script}`, { timeoutMs });
    if (process.env.VERBOSE) console.log(`${host.name}$ ${script}\n${stdout}`);
    if (code !== 0) throw new Error(`${script}\nexited on ${host.name} with ${code}:\n${stdout}`);
    return stdout;
  }

  /** Waits until `wherry status` has `text`, and no problem other than those that contain one of `expected`. */
  async untilStatus(host: SystemdHost, text: string, expected: readonly string[] = []): Promise<void> {
    let printed = "";
    const check = async () => {
      const { code, stdout, stderr } = await host.attempt("wherry status");
      // The hosts share this machine's disk, so its growth is not theirs.
      const problems = stdout.match(/^Problem:.*/gm) ?? [];
      const isExpected = (line: string) => [" grows by ", ...expected].some((part) => line.includes(part));
      const isWell = code === 0 || (problems.length > 0 && problems.every(isExpected));
      if (isWell && stdout.includes(text)) return true;
      const summary = stdout.match(/^(Cluster|Survival|Problem):.*/gm)?.join("\n") ?? stderr;
      if (process.env.VERBOSE && summary !== printed) console.log(`waiting for "${text.trim()}":\n${summary}`);
      printed = summary;
      await Bun.sleep(3000);
      throw new Error(stdout + stderr);
    };
    await eventually(`"${text}" in the status`, check, 420_000);
  }

  /** Visitors with different names have their own cookies. */
  visitor(domain: string, address: string, name = "visitor"): Visitor {
    const directory = join(this.#directory, domain, name);
    mkdirSync(directory, { recursive: true });
    const enter = `--net=/var/run/netns/${this.network.name}`;
    const visitor = new Visitor(
      { directory, client: (path, args, options) => capture("nsenter", [enter, path, ...args], options) },
      domain,
    );
    visitor.address = address;
    return visitor;
  }

  /** What explains a failure. */
  async describe(): Promise<string> {
    const script = "wherry status || true; journalctl -o cat -u wherry -u wherry-witness | grep -v slow | tail";
    const texts = this.hosts.map(async (host) => `${host.name}:\n${await this.run(host, script).catch(String)}`);
    return (await Promise.all(texts)).join("\n");
  }

  async destroy(): Promise<void> {
    for (const host of this.hosts) await host.destroy();
    for (const name of [this.internet.loadBalancerNamespace, this.network.name]) {
      if (existsSync(`/var/run/netns/${name}`)) await killHost(name, []);
      await capture("ip", ["netns", "del", name]);
    }
    await must("rm", ["-rf", this.#directory], { timeoutMs });
  }
}
