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
  readonly #folder: string;
  readonly #running: ChildProcess[] = [];
  readonly #programs = new Map<string, ReturnType<typeof program>>();

  private constructor(folder: string) {
    this.#folder = folder;
  }

  static async create(): Promise<SshdAndRegistry> {
    return new SshdAndRegistry(await mkdtemp(join(tmpdir(), "wherry-beside-")));
  }

  /**
   * Starts a registry on 127.0.0.1, where Docker does not require TLS. Registries with the same port share their
   * images. With `isPrivate`, the registry requires `registryLogin`.
   */
  async registry(at: UserShell, port: number, isPrivate = false): Promise<{ log(): Promise<string> }> {
    const own = join(this.#folder, `${at.machine.name}-${port}`);
    const hash = await Bun.password.hash(registryLogin.password, { algorithm: "bcrypt", cost: 4 });
    await writeFile(`${own}.users`, `${registryLogin.user}:${hash}\n`);
    const settings = {
      version: "0.1",
      storage: { filesystem: { rootdirectory: join(this.#folder, `images-${port}`) } },
      http: { addr: `127.0.0.1:${port}` },
      ...(isPrivate ? { auth: { htpasswd: { realm: "test", path: `${own}.users` } } } : {}),
    };
    await writeFile(`${own}.yaml`, JSON.stringify(settings));
    const { path } = this.#program("/usr/bin/docker-registry", "docker-registry");
    await this.listening(at, port, ["env", "OTEL_TRACES_EXPORTER=none", path, "serve", `${own}.yaml`]);
    return { log: () => readFile(`${own}.log`, "utf8") };
  }

  /** Lets `from` log in to each of `servers` with `ssh skipper@ADDRESS`, using only this test's keys and settings. */
  async ssh(from: UserShell, servers: readonly UserShell[]): Promise<void> {
    installMissing({ ssh: "openssh-client" }, console.error);
    const { path, root } = this.#program("/usr/sbin/sshd", "openssh-server");
    const file = (name: string) => join(this.#folder, name);
    for (const key of ["host", "user"]) await must("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", file(key)]);
    await writeFile(file("known"), `* ${await readFile(file("host.pub"), "utf8")}`);
    const options = `-F none -o BatchMode=yes -o IdentityAgent=none -o UserKnownHostsFile=${file("known")} -i ${file("user")}`;
    await writeFile(join(from.machine.directory, "bin", "ssh"), `#!/bin/sh\nexec /usr/bin/ssh ${options} "$@"\n`, {
      mode: 0o755,
    });
    // Since OpenSSH 9.8, sshd consists of several executables.
    const parts = Object.entries({ SshdSessionPath: "sshd-session", SshdAuthPath: "sshd-auth" })
      .map(([setting, name]) => [setting, join(root, "usr/lib/openssh", name)] as const)
      .filter(([, part]) => existsSync(part));
    const libraries = ["lib", "usr/lib"]
      .map((folder) => join(root, folder))
      .flatMap((folder) => (existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : []))
      .filter((folder) => folder.endsWith("-linux-gnu"));
    for (const server of servers) {
      const { name, directory } = server.machine;
      const { PATH, DOCKER_HOST } = server.environment;
      const settings = [
        ...[`HostKey ${file("host")}`, `AuthorizedKeysFile ${file("user.pub")}`, "StrictModes no", "PidFile none"],
        ...["PasswordAuthentication no", `SetEnv "PATH=${PATH}" DOCKER_HOST=${DOCKER_HOST}`],
        ...parts.map((part) => part.join(" ")),
      ];
      await writeFile(file(`${name}.sshd`), `${settings.join("\n")}\n`);
      await writeFile(file(`${name}.passwd`), `skipper:*:0:0::${directory}:/bin/sh\nsshd:*:999:999::/:/bin/false\n`);
      // The mount namespace keeps /etc/passwd and /run private to this process.
      const line = `mount --bind ${file(`${name}.passwd`)} /etc/passwd && mount -t tmpfs run /run && mkdir /run/sshd && LD_LIBRARY_PATH=${libraries.join(":")} exec ${path} -D -e -f ${file(`${name}.sshd`)}`;
      await this.listening(server, 22, ["unshare", "--mount", "sh", "-c", line]);
    }
  }

  /** Starts a command on the shell's host, and resolves when it listens on `port`. */
  async listening(at: UserShell, port: number, words: readonly string[]): Promise<void> {
    const { name } = at.machine;
    const path = join(this.#folder, `${name}-${port}.log`);
    const log = openSync(path, "a");
    this.#running.push(spawn("nsenter", [`--net=/var/run/netns/${name}`, ...words], { stdio: ["ignore", log, log] }));
    await at.until(`ss -Hltn 'sport = :${port}'; cat ${path} >&2`, "LISTEN");
  }

  #program(path: string, packageName: string): ReturnType<typeof program> {
    const found = this.#programs.get(path) ?? program(path, packageName, join(this.#folder, packageName));
    this.#programs.set(path, found);
    return found;
  }

  async destroy(): Promise<void> {
    for (const child of this.#running.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null)) {
      const gone = once(child, "exit");
      child.kill("SIGKILL");
      await gone;
    }
    await rm(this.#folder, { recursive: true, force: true });
  }
}
