/**
 * Packages the executable, systemd unit, man page, completions and notices as a .deb and a .tar.xz, and each client as
 * an archive. The bytes do not depend on the time, the directory, the user, the umask or the number of CPUs.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { type Architecture, executableArchitecture } from "../src/env/architecture.ts";
import { lastCommit } from "./build_version.ts";
import { homebrewFormula } from "./homebrew.ts";
import { type ClientPlatform, clientPlatforms, executableSuffix } from "./platforms.ts";
import { systemdUnits } from "./systemd_unit.ts";
import { zipArchive } from "./zip.ts";

export interface PackageOptions {
  /** Tests turn this off to avoid xz (default: true). */
  readonly compress?: boolean;
  /** The Debian package's Homepage. */
  readonly homepage?: string | undefined;
  /** Where the files will be published, and so where install.sh downloads them from. */
  readonly downloadUrl?: string | undefined;
  /** The path of each client's executable. */
  readonly clients?: Readonly<Record<ClientPlatform, string>>;
}

/** Whether the URL can go into install.sh and the control file without escaping. */
export const isPlainUrl = (url: string): boolean => /^https?:\/\/[\w.:[\]-]+(\/[\w.~%+@/-]*)?$/.test(url);

const installScript = join(import.meta.dirname, "install.sh");
const shells = {
  bash: "bash-completion/completions/wherry",
  zsh: "zsh/vendor-completions/_wherry",
  fish: "fish/vendor_completions.d/wherry.fish",
};

/**
 * apt installs the first alternative that it can get. docker.com's packages come first, because they exist only if the
 * owner has added that repository, and Debian's buildx would remove them.
 */
export const recommendedDocker = "docker-ce | docker.io, docker-buildx-plugin | docker-buildx";

/** For dpkg, a tilde marks a version that comes before its release. */
const control = (version: string, architecture: Architecture, kilobytes: number, homepage?: string) => `Package: wherry
Version: ${version.replace("-", "~")}
Architecture: ${architecture}
Maintainer: The Wherry project
Installed-Size: ${kilobytes}
Depends: nftables, iproute2, util-linux
Recommends: ${recommendedDocker}, restic (>= 0.14), btrfs-progs, git, openssh-client, wireguard-tools
Suggests: lego
Section: admin
Priority: optional${homepage === undefined ? "" : `\nHomepage: ${homepage}`}
Description: Run sites with HTTPS, databases and backups on small servers
 Wherry deploys apps on one to three small servers that run Docker. It is one
 executable, and it is also Kubernetes.
`;

function put(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/** Gives every file the modes of umask 022, and the commit's time. Returns that time in seconds. */
function normalize(tree: string): number {
  // tar warns about files from 1970.
  const time = lastCommit(join(import.meta.dirname, ".."))?.time ?? new Date("2000-01-01T00:00:00Z");
  const seconds = time.getTime() / 1000;
  execFileSync("chmod", ["-R", "u=rwX,go=rX,a-s", tree]);
  execFileSync("find", [tree, "-exec", "touch", "--no-dereference", `--date=@${seconds}`, "{}", "+"]);
  return seconds;
}

const ownerAndOrder = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner"];

const outputOf = (native: string, ...args: string[]) =>
  execFileSync(native, args, { encoding: "utf8", maxBuffer: 1 << 24 });

/** File names leave out the commit. */
function versionsOf(native: string): { fullVersion: string; version: string } {
  const fullVersion: string = JSON.parse(outputOf(native, "version", "--client", "-o", "json")).clientVersion.version;
  return { fullVersion, version: fullVersion.replace(/\+.*/, "") };
}

/** The underscores keep "wherry upgrade DIRECTORY" and the install.sh of any release from taking it for the server. */
const clientArchiveName = (version: string, platform: ClientPlatform) =>
  `wherry-client_${version}_${platform.replace("-", "_")}.${platform.startsWith("windows") ? "zip" : "tar.gz"}`;

/** The archive has no directory, so that no server can unpack it as an upgrade. */
function writeClientArchive(executable: string, platform: ClientPlatform, notices: string, archive: string): void {
  if (platform.startsWith("windows")) {
    const files = { [`wherry${executableSuffix(platform)}`]: readFileSync(executable), NOTICES: Buffer.from(notices) };
    writeFileSync(archive, zipArchive(files));
    return;
  }
  const tree = mkdtempSync(join(tmpdir(), "wherry-packages-"));
  try {
    cpSync(executable, join(tree, "wherry"));
    chmodSync(join(tree, "wherry"), 0o755);
    put(join(tree, "NOTICES"), notices);
    normalize(tree);
    const flags = ["--format=ustar", ...ownerAndOrder, "--use-compress-program=gzip -n"];
    execFileSync("tar", ["-C", tree, ...flags, "-cf", archive, "wherry", "NOTICES"], { stdio: "pipe" });
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}

/** Writes the clients' archives and, if the release has an address, the Homebrew formula. Returns their paths. */
function writeClients(native: string, directory: string, url: string, { clients, homepage }: PackageOptions): string[] {
  if (clients === undefined) return [];
  const [{ version }, notices] = [versionsOf(native), outputOf(native, "licenses")];
  const archiveOf = (platform: ClientPlatform) => join(directory, clientArchiveName(version, platform));
  const archives = clientPlatforms.map((platform) => {
    writeClientArchive(clients[platform], platform, notices, archiveOf(platform));
    return archiveOf(platform);
  });
  if (url === "") return archives;
  const formula = homebrewFormula(version, homepage ?? url, (platform) => ({
    url: `${url}/${clientArchiveName(version, platform)}`,
    sha256: createHash("sha256")
      .update(readFileSync(archiveOf(platform)))
      .digest("hex"),
  }));
  put(join(directory, "wherry.rb"), formula);
  return [...archives, join(directory, "wherry.rb")];
}

/** Writes the .deb and the .tar.xz of `executable`. `native` is the same build for this host, which can be run. */
function writeDebAndArchive(executable: string, native: string, directory: string, options: PackageOptions): string[] {
  const { compress = true, homepage } = options;
  const architecture = executableArchitecture(readFileSync(executable));
  if (architecture === undefined) throw new Error(`${executable} is not an executable for amd64 or arm64`);
  const output = (...args: string[]) => outputOf(native, ...args);
  const scratch = mkdtempSync(join(tmpdir(), "wherry-packages-"));
  try {
    const { fullVersion, version } = versionsOf(native);
    const notices = output("licenses");
    const deb = join(scratch, "deb");
    mkdirSync(join(deb, "usr/bin"), { recursive: true });
    cpSync(executable, join(deb, "usr/bin/wherry"));
    const units = Object.entries(systemdUnits());
    for (const [name, unit] of units)
      put(join(deb, "lib/systemd/system", name), unit.replace("/usr/local/bin/", "/usr/bin/"));
    cpSync(join(import.meta.dirname, "debian"), join(deb, "DEBIAN"), { recursive: true });
    for (const name of ["", "postinst", "prerm", "postrm"]) chmodSync(join(deb, "DEBIAN", name), 0o755);
    const firstStart = readFileSync(join(import.meta.dirname, "first-start"));
    put(join(deb, "usr/share/wherry/first-start"), firstStart);
    put(join(deb, "usr/share/doc/wherry/copyright"), notices);
    put(join(deb, "usr/share/man/man1/wherry.1.gz"), gzipSync(output("manual")));
    for (const [shell, path] of Object.entries(shells)) put(join(deb, "usr/share", path), output("completion", shell));
    const kilobytes = Math.ceil(statSync(executable).size / 1024);
    put(join(deb, "DEBIAN/control"), control(fullVersion, architecture, kilobytes, homepage));
    const debian = join(directory, `wherry_${version}_${architecture}.deb`);
    execFileSync(
      "dpkg-deb",
      ["--build", "--root-owner-group", ...(compress ? ["-Zxz", "-z1"] : ["-Znone"]), deb, debian],
      { stdio: "pipe", env: { ...process.env, SOURCE_DATE_EPOCH: `${normalize(deb)}` } },
    );

    const name = `wherry-${version}-linux-${architecture}`;
    const tree = join(scratch, name);
    mkdirSync(tree);
    cpSync(executable, join(tree, "wherry"));
    chmodSync(join(tree, "wherry"), 0o755);
    for (const [name, unit] of units) put(join(tree, name), unit);
    put(join(tree, "first-start"), firstStart);
    put(join(tree, "wherry.1"), output("manual"));
    put(join(tree, "NOTICES"), notices);
    cpSync(installScript, join(tree, "install.sh"));
    for (const shell of Object.keys(shells)) put(join(tree, "completion", shell), output("completion", shell));
    const archive = join(directory, `${name}.tar.xz`);
    normalize(tree);
    // Not -T0, because xz writes another format if it uses only one thread.
    const env = { ...process.env, XZ_OPT: "-1 -T2" };
    const flags = ["--format=gnu", ...ownerAndOrder];
    execFileSync("tar", ["-C", scratch, ...flags, compress ? "-cJf" : "-cf", archive, name], { env, stdio: "pipe" });
    return [debian, archive];
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/**
 * Writes the .deb and the .tar.xz of each executable, the clients, install.sh and SHA256SUMS into `directory`. Returns
 * their paths in that order. `foreign` lists the same build for other architectures.
 */
export function writePackages(
  executable: string,
  directory = dirname(executable),
  foreign: readonly string[] = [],
  options: PackageOptions = {},
): string[] {
  const installer = join(directory, "install.sh");
  const url = options.downloadUrl?.replace(/\/+$/, "") ?? "";
  const packages = [
    ...[executable, ...foreign].flatMap((path) => writeDebAndArchive(path, executable, directory, options)),
    ...writeClients(executable, directory, url, options),
    installer,
  ];
  const script = readFileSync(installScript, "utf8").replace("release_url=''", `release_url='${url}'`);
  writeFileSync(installer, script, { mode: 0o755 });
  // Relative names, so that `sha256sum --check` works wherever the files are downloaded to.
  const checksums = join(directory, "SHA256SUMS");
  writeFileSync(
    checksums,
    execFileSync(
      "sha256sum",
      packages.map((path) => basename(path)),
      { cwd: directory },
    ),
  );
  return [...packages, checksums];
}
