/** A laptop and three hosts behind a NAT router, and a public host, DNS and a CA outside. All start bare. */
import { existsSync, mkdirSync } from "node:fs";
import { copyFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { writePackages } from "../../../packaging/packages.ts";
import { installMissing } from "../../../scripts/docker.ts";
import { busyboxLayer } from "../../../scripts/test_images.ts";
import { shellQuote } from "../../../src/cli/ssh.ts";
import { imageArchive } from "../../../src/node/docker/image_archive.ts";
import { capture, must } from "../../e2e/support/command.ts";
import { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { killHost } from "../../e2e/support/host_processes.ts";
import { NatRouter } from "../../e2e/support/nat_router.ts";
import { executable, root } from "../../e2e/support/node_under_test.ts";
import { RelayVisitor, relayApp } from "../../e2e/support/relay_visitor.ts";
import { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { Internet } from "../three_servers/internet.ts";
import { bareImage, useMirror } from "./bare_host.ts";

export const domain = "shop.example.com";
export const relayAddress = "192.0.2.20";
export const visitorAddress = "192.0.2.1";
export const sudoPassword = "harbour";
const timeoutMs = 900_000;

/** The hosts share this machine's kernel, so `setup` must not tune it, and no watchdog may reboot it. */
const protectKernel = `
  echo '/proc/sys/fs /proc/sys/fs none bind,ro' >>/etc/fstab; mount /proc/sys/fs
  echo WHERRY_WATCHDOG_DEVICE=none >>/etc/default/wherry`;

const admitLaptop = `
  useradd --create-home --groups sudo --shell /bin/bash admin; echo admin:${sudoPassword} | chpasswd
  echo "127.0.1.1 $(hostname)" >>/etc/hosts
  for home in /root /home/admin; do install -D --mode 644 /shared/key.pub $home/.ssh/authorized_keys; done`;

const prepareLaptop = `
  install -D --mode 600 /shared/key /root/.ssh/id_ed25519
  echo 'StrictHostKeyChecking accept-new' >/root/.ssh/config
  ln -s /shared/release/wherry /usr/local/bin/wherry
  for app in shop office; do install -D /shared/compose.yaml /srv/$app/compose.yaml; done`;

export class Hosts {
  readonly homeNetwork: TestNetwork;
  readonly publicNetwork: TestNetwork;
  readonly router: NatRouter;
  readonly internet: Internet;
  readonly laptop: SystemdHost;
  readonly first: SystemdHost;
  readonly second: SystemdHost;
  readonly witness: SystemdHost;
  readonly relay: SystemdHost;
  readonly visitor: RelayVisitor;
  /** The directory that the hosts see as /shared. */
  readonly shared: string;
  /** The root of the certificates that the CA issues. */
  readonly rootCertificate: string;
  readonly #directory: string;

  /** The directory has all the state, so that a later process can continue. */
  constructor(directory: string) {
    const prefix = `r${Bun.hash(directory).toString(36).slice(0, 5)}`;
    this.#directory = directory;
    this.shared = join(directory, "shared");
    this.rootCertificate = join(this.shared, "root.crt");
    this.homeNetwork = new TestNetwork(`${prefix}-home`);
    this.publicNetwork = new TestNetwork(`${prefix}-public`);
    this.router = new NatRouter(this.homeNetwork, this.publicNetwork);
    this.internet = new Internet(this.publicNetwork, this.shared);
    const host = (name: string, address: string) =>
      new SystemdHost(`${prefix}-${name}`, address, directory, this.shared, {
        image: bareImage,
        outlivesProcess: true,
      });
    this.laptop = host("laptop", "192.168.1.10");
    this.first = host("first", "192.168.1.20");
    this.second = host("second", "192.168.1.21");
    this.witness = host("witness", "192.168.1.22");
    this.relay = host("relay", relayAddress);
    this.visitor = new RelayVisitor(this.publicNetwork, relayAddress, ["--cacert", this.rootCertificate]);
  }

  get #all(): SystemdHost[] {
    return [this.laptop, this.first, this.second, this.witness, this.relay];
  }

  async create(): Promise<void> {
    installMissing({ curl: "curl", "dpkg-scanpackages": "dpkg-dev", "ssh-keygen": "openssh-client" }, console.log);
    await SystemdHost.prepare(bareImage);
    await this.#shareFiles();
    for (const { name } of [this.homeNetwork, this.publicNetwork]) await TestNetwork.create(name);
    await this.internet.start();
    const download = ["-fsSk", "--noproxy", "*", "-o", this.rootCertificate, "https://127.0.0.1:15000/roots/0"];
    await this.publicNetwork.inside("curl", ...download);
    await this.router.start("192.0.2.100");
    for (const host of this.#all) {
      await host.create(host === this.relay ? this.publicNetwork : this.homeNetwork);
      const role = host === this.laptop ? prepareLaptop : admitLaptop;
      await host.run([this.internet.hostSetup, protectKernel, useMirror, role].join("\n"));
    }
  }

  /** The client finds the packages beside itself. */
  async #shareFiles(): Promise<void> {
    this.sharePackages("release", executable);
    // The checkout may be newer than the executable, and the client wants a package of its own version.
    const version = /wherry (\S+)/.exec(await must(executable, ["version", "--client"]))?.[1] ?? "";
    const flags = [
      "--client",
      "linux-amd64",
      "--version",
      version,
      "--outfile",
      join(this.shared, "release", "wherry"),
    ];
    await must(process.execPath, ["scripts/build.ts", ...flags], { cwd: root, timeoutMs });
    await must("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(this.shared, "key")]);
    await copyFile(relayApp, join(this.shared, "compose.yaml"));
    const { bytes } = imageArchive({ tags: ["busybox:1.36"], architecture: "amd64", command: ["sh"] }, busyboxLayer());
    await writeFile(join(this.shared, "busybox.tar"), bytes);
  }

  sharePackages(name: string, path: string): void {
    mkdirSync(join(this.shared, name), { recursive: true });
    writePackages(path, join(this.shared, name), [], { compress: false });
  }

  /** Runs a command in a terminal of the laptop, and types each answer when its prompt appears. Rejects if it fails. */
  async type(command: string, answers: Readonly<Record<string, string>> = {}): Promise<string> {
    const waitFor = (prompt: string) =>
      `until grep -qF -e ${shellQuote(prompt)} -e 'Script done' $screen; do sleep 0.2; done`;
    const typing = Object.entries(answers).map(([prompt, answer]) => `${waitFor(prompt)}; sleep 0.5; echo ${answer}`);
    const script = `cd /srv; screen=$(mktemp)
      { ${[...typing, waitFor("Script done")].join("; ")}; } | script -qfec ${shellQuote(command)} $screen`;
    const { code, stdout, stderr } = await this.laptop.attempt(script, { timeoutMs });
    const output = Bun.stripANSI(stdout + stderr).replaceAll("\r", "");
    if (process.env.VERBOSE) console.log(`laptop$ ${command}\n${output}`);
    if (code !== 0) throw new Error(`${command}\nexited with ${code}:\n${output}`);
    return output;
  }

  /** What explains a failure. */
  async describe(): Promise<string> {
    const journal = async (host: SystemdHost) => {
      const script = "journalctl -o cat -u 'wherry*' | grep -v slow | tail -n 20";
      return `${host.name}:\n${await host.run(script)}`;
    };
    const texts = [this.type("wherry relay status; wherry status"), ...this.#all.slice(1).map(journal)];
    return (await Promise.all(texts.map((text) => text.catch(String)))).join("\n");
  }

  async destroy(): Promise<void> {
    for (const host of this.#all) await host.destroy();
    for (const { name } of [this.homeNetwork, this.publicNetwork]) {
      if (existsSync(`/var/run/netns/${name}`)) await killHost(name, []);
      await capture("ip", ["netns", "del", name]);
    }
    await must("rm", ["-rf", this.#directory], { timeoutMs });
  }
}
