/** A cgroup for Wherry and Docker, in place of their systemd units. Wherry itself keeps it out of swap. */
import { existsSync, mkdirSync, readFileSync, rmdirSync } from "node:fs";
import { eventually } from "../../test/e2e/support/command.ts";

export class DaemonCgroup {
  readonly #isV1 = existsSync("/sys/fs/cgroup/memory");
  readonly #path: string;

  constructor(name: string) {
    this.#path = `/sys/fs/cgroup${this.#isV1 ? "/memory" : ""}/wherry-${name}`;
    mkdirSync(this.#path);
  }

  /** A command that executes its arguments in the cgroup. */
  get wrapper(): string[] {
    return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', this.#path];
  }

  get canSwap(): boolean {
    return readFileSync(`${this.#path}/${this.#isV1 ? "memory.swappiness" : "memory.swap.max"}`, "utf8") !== "0\n";
  }

  async remove(): Promise<void> {
    await eventually(`${this.#path} to be empty`, () => {
      rmdirSync(this.#path);
      return true;
    });
  }
}
