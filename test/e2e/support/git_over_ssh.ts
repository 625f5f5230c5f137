/** The distribution's sshd on loopback, with one user whose key is a deploy key. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { installMissing } from "../../../scripts/docker.ts";
import { program } from "../../../scripts/test_images.ts";
import { freePort } from "../../../src/env/real/real.test_support.ts";
import { eventually, must } from "./command.ts";

/** Keeps its files in `directory`. Append a repository's absolute path to `origin` to get its URL. */
export async function startSshServer(directory: string) {
  installMissing({ ssh: "openssh-client" }, console.error);
  const { path, root } = program("/usr/sbin/sshd", "openssh-server");
  const file = (name: string) => join(directory, name);
  const port = await freePort();
  for (const key of ["host", "deploy"]) await must("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", file(key)]);
  // From OpenSSH 9.8 on, sshd is several programs.
  const parts = Object.entries({ SshdSessionPath: "sshd-session", SshdAuthPath: "sshd-auth" })
    .map(([setting, name]) => [setting, join(root, "usr/lib/openssh", name)] as const)
    .filter(([, part]) => existsSync(part));
  const settings = [
    ...[`ListenAddress 127.0.0.1:${port}`, `HostKey ${file("host")}`, `AuthorizedKeysFile ${file("deploy.pub")}`],
    ...["StrictModes no", "PidFile none", "PasswordAuthentication no", ...parts.map((part) => part.join(" "))],
  ];
  await writeFile(file("sshd_config"), `${settings.join("\n")}\n`);
  await writeFile(file("passwd"), `git:*:0:0::${directory}:/usr/bin/git-shell\nsshd:*:999:999::/:/bin/false\n`);
  // The mount namespace keeps /etc/passwd and /run private to this process.
  const script =
    'mount --bind "$1" /etc/passwd && mount -t tmpfs run /run && mkdir /run/sshd && exec "$2" -D -e -f "$3"';
  const sshd = spawn("unshare", ["--mount", "sh", "-c", script, "sh", file("passwd"), path, file("sshd_config")], {
    env: { PATH: process.env.PATH, LD_LIBRARY_PATH: join(root, "usr/lib/x86_64-linux-gnu") },
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(sshd, "exit");
  let log = "";
  sshd.stderr.on("data", (chunk: Buffer) => {
    log += chunk.toString();
  });
  await eventually("sshd to listen", () => log.includes("Server listening") || Promise.reject(new Error(log)));
  const pinned = async (key: string) => `[localhost]:${port} ${await readFile(file(`${key}.pub`), "utf8")}`;
  return {
    origin: `ssh://git@localhost:${port}`,
    sshKey: await readFile(file("deploy"), "utf8"),
    knownHosts: await pinned("host"),
    wrongSshKey: await readFile(file("host"), "utf8"),
    wrongKnownHosts: await pinned("deploy"),
    async [Symbol.asyncDispose]() {
      sshd.kill("SIGKILL");
      await exited;
    },
  };
}
