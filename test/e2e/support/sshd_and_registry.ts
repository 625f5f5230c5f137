/**
 * Runs the distribution's sshd and image registry in a test host's namespace. The packages are only unpacked, because
 * installing them would start them on the real host.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, openSync, readdirSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { installMissing } from "../../../scripts/docker.ts";
import { program } from "../../../scripts/test_images.ts";
import { must } from "./command.ts";
import type { UserShell } from "./user_shell.ts";

export const registryLogin = { user: "skipper", password: "made-for-the-test" } as const;

export class SshdAndRegistry {
  readonly #directory: string;
  readonly #running: ChildProcess[] = [];

  private constructor(directory: string) {
    this.#directory = directory;
  }

  static async create(): Promise<SshdAndRegistry> {
    return new SshdAndRegistry(await mkdtemp(join(tmpdir(), "wherry-beside-")));
  }

  /**
   * Starts a registry on 127.0.0.1, where Docker does not require TLS. Registries with the same port share their
   * images. With `isPrivate`, the registry requires `registryLogin`.
   */
  async registry(shell: UserShell, port: number, isPrivate = false): Promise<{ log(): Promise<string> }> {
    const pathPrefix = join(this.#directory, `${shell.host.name}-${port}`);
    const hash = await Bun.password.hash(registryLogin.password, { algorithm: "bcrypt", cost: 4 });
    await writeFile(`${pathPrefix}.users`, `${registryLogin.user}:${hash}\n`);
    const settings = {
      version: "0.1",
      storage: { filesystem: { rootdirectory: join(this.#directory, `images-${port}`) } },
      http: { addr: `127.0.0.1:${port}` },
      ...(isPrivate ? { auth: { htpasswd: { realm: "test", path: `${pathPrefix}.users` } } } : {}),
    };
    await writeFile(`${pathPrefix}.yaml`, JSON.stringify(settings));
    const { path } = program("/usr/bin/docker-registry", "docker-registry");
    await this.listening(shell, port, ["env", "OTEL_TRACES_EXPORTER=none", path, "serve", `${pathPrefix}.yaml`]);
    return { log: () => readFile(`${pathPrefix}.log`, "utf8") };
  }

  /** Lets `from` log in to each of `servers` with `ssh skipper@ADDRESS`, using only this test's keys and settings. */
  async ssh(from: UserShell, servers: readonly UserShell[]): Promise<void> {
    installMissing({ ssh: "openssh-client" }, console.error);
    const { path, root } = program("/usr/sbin/sshd", "openssh-server");
    const file = (name: string) => join(this.#directory, name);
    for (const key of ["host", "user"]) await must("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", file(key)]);
    await writeFile(file("known"), `* ${await readFile(file("host.pub"), "utf8")}`);
    const options = `-F none -o BatchMode=yes -o IdentityAgent=none -o UserKnownHostsFile=${file("known")} -i ${file("user")}`;
    await writeFile(join(from.host.directory, "bin", "ssh"), `#!/bin/sh\nexec /usr/bin/ssh ${options} "$@"\n`, {
      mode: 0o755,
    });
    // Since OpenSSH 9.8, sshd consists of several executables.
    const parts = Object.entries({ SshdSessionPath: "sshd-session", SshdAuthPath: "sshd-auth" })
      .map(([setting, name]) => [setting, join(root, "usr/lib/openssh", name)] as const)
      .filter(([, part]) => existsSync(part));
    const libraries = ["lib", "usr/lib"]
      .map((directory) => join(root, directory))
      .flatMap((directory) =>
        existsSync(directory) ? readdirSync(directory).map((name) => join(directory, name)) : [],
      )
      .filter((directory) => directory.endsWith("-linux-gnu"));
    for (const server of servers) {
      const { name, directory } = server.host;
      const { PATH, DOCKER_HOST } = server.environment;
      const settings = [
        ...[`HostKey ${file("host")}`, `AuthorizedKeysFile ${file("user.pub")}`, "StrictModes no", "PidFile none"],
        ...["PasswordAuthentication no", `SetEnv "PATH=${PATH}" DOCKER_HOST=${DOCKER_HOST}`],
        ...parts.map((part) => part.join(" ")),
      ];
      await writeFile(file(`${name}.sshd`), `${settings.join("\n")}\n`);
      await writeFile(file(`${name}.passwd`), `skipper:*:0:0::${directory}:/bin/sh\nsshd:*:999:999::/:/bin/false\n`);
      // The mount namespace keeps /etc/passwd and /run private to this process.
      const script = `mount --bind ${file(`${name}.passwd`)} /etc/passwd && mount -t tmpfs run /run && mkdir /run/sshd && LD_LIBRARY_PATH=${libraries.join(":")} exec ${path} -D -e -f ${file(`${name}.sshd`)}`;
      await this.listening(server, 22, ["unshare", "--mount", "sh", "-c", script]);
    }
  }

  /** Starts a command on the shell's host, and resolves when it listens on `port`. */
  async listening(shell: UserShell, port: number, command: readonly string[]): Promise<void> {
    const { name } = shell.host;
    const path = join(this.#directory, `${name}-${port}.log`);
    const log = openSync(path, "a");
    this.#running.push(spawn("nsenter", [`--net=/var/run/netns/${name}`, ...command], { stdio: ["ignore", log, log] }));
    await shell.until(`ss -Hltn 'sport = :${port}'; cat ${path} >&2`, "LISTEN");
  }

  async destroy(): Promise<void> {
    for (const child of this.#running.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null)) {
      const exited = once(child, "exit");
      child.kill("SIGKILL");
      await exited;
    }
    await rm(this.#directory, { recursive: true, force: true });
  }
}
