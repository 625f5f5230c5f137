/** A disk image of Debian with systemd, cgroups v2 and Docker. It is built once, and shared by any number of VMs. */
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { type Architecture, processArchitecture } from "../../src/env/architecture.ts";
import { must } from "../e2e/support/command.ts";
import { installForeignRoot } from "./foreign_root.ts";

const mirror = "http://deb.debian.org/debian";
const basePackages = [
  ...["systemd-sysv", "udev", "dbus", "kmod", "procps", "ifupdown", "openssh-server"],
  ...["docker.io", "apparmor", "iproute2", "iptables", "nftables", "conntrack", "ca-certificates", "curl", "xz-utils"],
];
/** A VM can add interfaces in interfaces.d. Their routes take precedence, because eth0's metric is high. */
const interfaces = `auto lo
iface lo inet loopback
auto eth0
iface eth0 inet static
  address 10.0.2.15/24
  gateway 10.0.2.2
  metric 1000
source /etc/network/interfaces.d/*
`;
const buildTimeoutMs = 3_600_000;

export interface DiskImageOptions {
  /** The Debian release: bullseye, bookworm, trixie, forky or sid. */
  readonly release: string;
  /** Default: the host's. Another architecture requires trixie or later. */
  readonly architecture?: Architecture;
  /** Packages to install in addition to the base packages. */
  readonly packages?: readonly string[];
  /** Units of those packages that must not start at boot. */
  readonly disabled?: readonly string[];
  /** The kernel package. The default cloud kernel lacks drivers for real hardware, and is half the size. */
  readonly kernel?: string;
  /** The cache for disk images, which take 2 GB each (default: $TMPDIR/wherry-machine). */
  readonly directory?: string;
}

/** The files of a disk image. VMs only read them. */
export interface DiskImage {
  readonly disk: string;
  readonly kernel: string;
  readonly initrd: string;
  /** The private SSH key for root. */
  readonly key: string;
}

function filesOf(directory: string): DiskImage {
  const at = (name: string) => join(directory, name);
  return { disk: at("disk.img"), kernel: at("vmlinuz"), initrd: at("initrd.img"), key: at("key") };
}

export async function ensureDiskImage(options: DiskImageOptions): Promise<DiskImage> {
  const { release, architecture = processArchitecture(), packages = [], disabled = [] } = options;
  const { kernel = `linux-image-cloud-${architecture}` } = options;
  // Since Debian 13, docker.io only recommends the CLI package.
  const dockerCli = ["bullseye", "bookworm"].includes(release) ? [] : ["docker-cli"];
  const included = [...new Set([...basePackages, ...dockerCli, kernel, ...packages])].sort();
  const hash = createHash("sha256")
    .update([release, interfaces, ...included, ...disabled].join("\n"))
    .digest("hex")
    .slice(0, 12);
  const parent = resolve(options.directory ?? join(tmpdir(), "wherry-machine"));
  const directory = join(parent, `${release}-${hash}`);
  if (existsSync(directory)) return filesOf(directory);
  mkdirSync(parent, { recursive: true, mode: 0o700 });
  const scratch = mkdtempSync(join(parent, `${release}-new-`));
  try {
    await install(scratch, release, architecture, included, disabled);
    // A concurrent process may have built the same image first. If so, use that one.
    if (!existsSync(directory)) renameSync(scratch, directory);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  return filesOf(directory);
}

async function install(
  directory: string,
  release: string,
  architecture: Architecture,
  packages: readonly string[],
  disabled: readonly string[],
): Promise<void> {
  console.error(`installing Debian ${release} into a disk image; this takes several minutes the first time`);
  const root = join(directory, "root");
  const write = (path: string, text: string) => {
    mkdirSync(join(root, path, ".."), { recursive: true });
    writeFileSync(join(root, path), text);
  };
  // Skip dpkg's fsync calls, because an interrupted build is discarded anyway.
  write("etc/dpkg/dpkg.cfg.d/unsafe-io", "force-unsafe-io\n");
  const bootstrap = ["--variant=minbase", `--include=${packages.join(",")}`, release, root, mirror];
  // If debootstrap is older than the release, use its script for sid, which rarely changes.
  if (!existsSync(`/usr/share/debootstrap/scripts/${release}`)) bootstrap.push("sid");
  if (architecture === processArchitecture()) {
    await must("debootstrap", bootstrap, { timeoutMs: buildTimeoutMs });
    for (const unit of disabled) await must("chroot", [root, "systemctl", "disable", unit]);
  } else await installForeignRoot(root, { release, architecture, mirror, packages });
  const files = filesOf(directory);
  await must("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", files.key]);
  write("root/.ssh/authorized_keys", readFileSync(`${files.key}.pub`, "utf8"));
  write("etc/fstab", "/dev/vda / ext4 defaults 0 1\n");
  write("etc/network/interfaces", interfaces);
  const newest = (start: string) => {
    const name = readdirSync(join(root, "boot")).filter((file) => file.startsWith(start));
    return join(root, "boot", name.sort().at(-1) ?? start);
  };
  await must("cp", [newest("vmlinuz-"), files.kernel]);
  await must("cp", [newest("initrd.img-"), files.initrd]);
  rmSync(join(root, "var/cache/apt"), { recursive: true, force: true });
  await must("mke2fs", ["-q", "-t", "ext4", "-d", root, files.disk, "6G"], { timeoutMs: buildTimeoutMs });
  rmSync(root, { recursive: true });
}
