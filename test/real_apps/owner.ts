import { cp, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { executable, root } from "../e2e/support/node_under_test.ts";
import type { AppHost } from "./app_host.ts";

const Status = z.object({
  apps: z.object({ namespace: z.string(), kind: z.string(), name: z.string(), health: z.string() }).loose().array(),
});
const env = { WHERRY_BACKUP_PASSPHRASE: "a passphrase made for the test" };

/** Works in the app's directory on the server. */
export class Owner {
  readonly backups: string;
  readonly #host: AppHost;
  readonly #app: string;
  readonly #directory: string;
  readonly #timeoutMs: number;
  readonly #writtenPaths: string[] = [];

  constructor(host: AppHost, app: string, timeoutMs = 900_000) {
    this.#timeoutMs = timeoutMs;
    this.backups = join(host.directory, "backups");
    this.#host = host;
    this.#app = app;
    this.#directory = join(host.directory, app);
  }

  /** Writes the app's usual files, and reverts all edits. Data in the directory stays. */
  async resetFiles(): Promise<void> {
    for (const path of this.#writtenPaths.splice(0)) await rm(join(this.#directory, path), { force: true });
    await cp(join(root, "test/fixtures/real_apps", this.#app), this.#directory, { recursive: true });
  }

  write(path: string, text: string): Promise<void> {
    this.#writtenPaths.push(path);
    return writeFile(join(this.#directory, path), text);
  }

  async replace(path: string, old: string, replacement: string): Promise<void> {
    const text = await readFile(join(this.#directory, path), "utf8");
    if (!text.includes(old)) throw new Error(`${path} does not contain "${old}"`);
    await this.write(path, text.replace(old, replacement));
  }

  async run(...args: string[]): Promise<{ readonly code: number | null; readonly output: string }> {
    const { code, stdout, stderr } = await this.#wherry(args);
    if (process.env.VERBOSE) console.log(`$ wherry ${args.join(" ")}\n${stdout}${stderr}`);
    return { code, output: stdout + stderr };
  }

  async mustRun(...args: string[]): Promise<string> {
    const { code, output } = await this.run(...args);
    if (code !== 0) throw new Error(`wherry ${args.join(" ")} exited with ${code}:\n${output}`);
    return output;
  }

  /** What `wherry status` reports about the app's services. */
  async status() {
    const { apps } = Status.parse(JSON.parse((await this.#wherry(["status", "-o", "json"])).stdout));
    return apps.filter(({ namespace }) => namespace === this.#app);
  }

  /** The UID and the restart count of each running pod. */
  async runningPods(): Promise<string> {
    const columns = "custom-columns=UID:.metadata.uid,RESTARTS:.status.containerStatuses[*].restartCount";
    return this.mustRun("get", "pods", "-n", this.#app, "--field-selector=status.phase=Running", "-o", columns);
  }

  #wherry(args: readonly string[]) {
    return this.#host.client(executable, args, { cwd: this.#directory, env, timeoutMs: this.#timeoutMs });
  }
}
