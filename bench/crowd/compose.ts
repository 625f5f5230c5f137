/** How many of the apps Docker Compose holds, without Wherry and without swap. */
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { type App, homePage, writeProject } from "./apps.ts";
import { inMb, mebibyte, meminfo, vmstat } from "./counters.ts";
import { log } from "./report.ts";
import { type Server, warmUp } from "./server.ts";
import type { Visitors } from "./visitors.ts";

/** The kubelet's default threshold for evicting pods. */
const reserveBytes = 100 * mebibyte;

export class ComposeProjects {
  readonly #server: Server;
  readonly #visitors: Visitors;
  readonly #program: string;

  constructor(server: Server, visitors: Visitors, program: string) {
    this.#server = server;
    this.#visitors = visitors;
    this.#program = program;
  }

  /** Installs the app, and leaves only its volumes. */
  async prepare(app: App): Promise<void> {
    writeProject(this.#directoryOf(app), app, { ports: [`${app.hostPort}:${app.kind.port}`] });
    await this.#compose(app, "up", "--detach");
    await warmUp(this.#visitors, app, this.#page(app), { isNew: true });
    await this.#compose(app, "down", "--timeout", "5");
  }

  /** Starts the apps one at a time, and counts those that fit. The rule is in bench/benchmarks.md. */
  async countHeld(apps: readonly App[], isLockBroken: () => boolean): Promise<number> {
    const kills = vmstat("oom_kill");
    const isFull = () => meminfo("MemAvailable") < reserveBytes || vmstat("oom_kill") > kills || isLockBroken();
    for (const [index, app] of apps.entries()) {
      const fits = await unless(isFull, async () => {
        await this.#compose(app, "up", "--detach");
        await warmUp(this.#visitors, app, this.#page(app));
        for (const earlier of apps.slice(0, index)) await this.#visitors.mustVisit(this.#page(earlier));
      });
      log(`  ${app.name} ${fits ? "fits" : "does not fit"}: ${inMb(meminfo("MemAvailable"))} available`);
      if (!fits) return index;
    }
    return apps.length;
  }

  #directoryOf(app: App): string {
    return join(this.#server.host.directory, "compose", app.name);
  }

  #page(app: App) {
    return homePage(app, `http://${this.#server.address}:${app.hostPort}`);
  }

  async #compose(app: App, ...args: string[]): Promise<void> {
    const { host } = this.#server;
    const options = { cwd: this.#directoryOf(app), env: { DOCKER_HOST: `unix://${host.socket}` }, timeoutMs: 900_000 };
    const { code, stderr } = await host.client(this.#program, args, options);
    if (code !== 0) throw new Error(`docker compose ${args.join(" ")} failed for ${app.name}: ${stderr.slice(-2000)}`);
  }
}

/** Resolves to false as soon as `isFull` holds, because a full host without swap stalls instead of failing. */
async function unless(isFull: () => boolean, work: () => Promise<void>): Promise<boolean> {
  const done = work().then(() => true);
  while (!(await Promise.race([done, delay(100, false)]))) if (isFull()) return false;
  return !isFull();
}
