import { type ChildProcess, spawn } from "node:child_process";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { eventually, must } from "./command.ts";

/** Runs programs/archive_registry.ts on port 5000 of a network namespace. */
export class ArchiveRegistry {
  readonly #enter: string;
  #process: ChildProcess | undefined;

  constructor(namespace: string) {
    this.#enter = `--net=/var/run/netns/${namespace}`;
  }

  /** `save` is the `docker save` command for the images to serve. */
  async start(directory: string, save: readonly string[]): Promise<void> {
    await mkdir(directory);
    await must("sh", ["-c", '"$@" | tar -xC "$0"', directory, ...save], { timeoutMs: 900_000 });
    const program = join(import.meta.dirname, "../programs/archive_registry.ts");
    this.#process = spawn("nsenter", [this.#enter, process.execPath, program, directory], { stdio: "ignore" });
    await eventually("the registry", () => this.#request("v2/"));
  }

  /** Both are NAME:TAG. */
  async moveTag(tag: string, image: string): Promise<void> {
    await this.#request(`${tag}/move/${image}`);
  }

  async blobRequests(): Promise<number> {
    return Number(await this.#request("count/blobs"));
  }

  stop(): void {
    this.#process?.kill();
  }

  #request(path: string): Promise<string> {
    return must("nsenter", [this.#enter, "curl", "-fsS", "--noproxy", "*", `http://127.0.0.1:5000/${path}`]);
  }
}
