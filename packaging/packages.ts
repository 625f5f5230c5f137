/** The executable with its unit, completion and notices, as a Debian package and as a .tar.xz. */
import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { version } from "../src/server/version.ts";
import { systemdUnit } from "./systemd_unit.ts";

const shells = {
  bash: "bash-completion/completions/wherry",
  zsh: "zsh/vendor-completions/_wherry",
  fish: "fish/vendor_completions.d/wherry.fish",
};

const control = (kilobytes: number) => `Package: wherry
Version: ${version}
Architecture: amd64
Maintainer: The Wherry project
Installed-Size: ${kilobytes}
Depends: nftables, iproute2, util-linux
Recommends: docker.io | docker-ce
Section: admin
Priority: optional
Description: Kubernetes in a rowing boat
 One executable that turns one to three small servers with Docker into a
 Kubernetes cluster.
`;

function put(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/** Writes both into `folder`; returns their paths. */
export function writePackages(executable: string, folder = dirname(executable)): string[] {
  const say = (...args: string[]) => execFileSync(executable, args, { encoding: "utf8", maxBuffer: 1 << 24 });
  const scratch = mkdtempSync(join(tmpdir(), "wherry-packages-"));
  try {
    const notices = say("licenses");
    const deb = join(scratch, "deb");
    mkdirSync(join(deb, "usr/bin"), { recursive: true });
    cpSync(executable, join(deb, "usr/bin/wherry"));
    put(join(deb, "lib/systemd/system/wherry.service"), systemdUnit().replace("/usr/local/bin/", "/usr/bin/"));
    put(join(deb, "usr/share/doc/wherry/copyright"), notices);
    put(join(deb, "usr/share/man/man1/wherry.1.gz"), gzipSync(say("manual")));
    for (const [shell, path] of Object.entries(shells)) put(join(deb, "usr/share", path), say("completion", shell));
    put(join(deb, "DEBIAN/control"), control(Math.ceil(statSync(executable).size / 1024)));
    const debian = join(folder, `wherry_${version}_amd64.deb`);
    execFileSync("dpkg-deb", ["--build", "--root-owner-group", "-Zxz", "-z1", deb, debian], { stdio: "pipe" });

    const name = `wherry-${version}-linux-amd64`;
    const tree = join(scratch, name);
    mkdirSync(tree);
    cpSync(executable, join(tree, "wherry"));
    chmodSync(join(tree, "wherry"), 0o755);
    put(join(tree, "wherry.service"), systemdUnit());
    put(join(tree, "wherry.1"), say("manual"));
    put(join(tree, "NOTICES"), notices);
    cpSync(join(import.meta.dirname, "install.sh"), join(tree, "install.sh"));
    for (const shell of Object.keys(shells)) put(join(tree, "completion", shell), say("completion", shell));
    const archive = join(folder, `${name}.tar.xz`);
    const options = { env: { ...process.env, XZ_OPT: "-1 -T0" }, stdio: "pipe" } as const;
    execFileSync("tar", ["-C", scratch, "--owner=0", "--group=0", "-cJf", archive, name], options);
    return [debian, archive];
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
