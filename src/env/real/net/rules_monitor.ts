import { type ChildProcess, spawn } from "node:child_process";
import { toolEnvironment } from "../host/run_tool.ts";

/**
 * Detects changes to nftables rules without polling, by running one `nft monitor`. It also sees changes made by
 * iptables with the nftables backend, but not those made by iptables-legacy.
 */
export class RulesMonitor {
  #child: ChildProcess | undefined;
  #hasChanged = false;
  /**
   * How many more times `haveChanged` must return true unconditionally. This covers changes that were made before a
   * newly started monitor began listening.
   */
  #forcedChangeReports = 0;

  /** Whether the rules may have changed since the last call. Always true while no monitor is running. */
  haveChanged(): boolean {
    if (this.#child === undefined) this.#start();
    const changed = this.#hasChanged || this.#forcedChangeReports > 0;
    this.#hasChanged = false;
    this.#forcedChangeReports = Math.max(0, this.#forcedChangeReports - 1);
    return changed;
  }

  #start(): void {
    const child = spawn("nft", ["monitor"], {
      stdio: ["ignore", "pipe", "ignore"],
      env: toolEnvironment(),
    });
    this.#child = child;
    this.#forcedChangeReports = 2;
    const kill = () => void child.kill("SIGKILL");
    const onEnded = () => {
      process.off("exit", kill);
      if (this.#child === child) this.#child = undefined;
    };
    child.stdout.on("data", () => {
      this.#hasChanged = true;
    });
    child.on("error", onEnded).on("exit", onEnded);
    // The monitor must neither keep this process alive nor outlive it.
    process.on("exit", kill);
    child.unref();
    // The stdout pipe is a socket, which would also keep this process alive.
    if ("unref" in child.stdout && typeof child.stdout.unref === "function") child.stdout.unref();
  }
}
