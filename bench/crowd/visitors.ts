/** Controls the load generator, which runs outside the servers, so that it survives their restarts. */
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { TestNetwork } from "../../test/e2e/support/docker_in_namespace.ts";
import { Child } from "../child.ts";
import { residentSetSize } from "../stats.ts";
import { type Command, type Page, patienceMs, Traffic, Visit } from "./visits.ts";

export class Visitors {
  readonly #child: Child;

  constructor(network: TestNetwork) {
    const wrapper = ["nsenter", `--net=/var/run/netns/${network.name}`, "env", "-i"];
    this.#child = new Child("the load generator", join(import.meta.dirname, "load_generator.ts"), {}, wrapper);
  }

  get memoryBytes(): number {
    return residentSetSize(this.#child.pid);
  }

  /** Requests the pages at once. */
  visit(pages: readonly Page[], timeoutMs = patienceMs): Promise<Visit[]> {
    return this.#child.request({ do: "visit", pages: [...pages], timeoutMs } satisfies Command, Visit.array().parse);
  }

  async mustVisit(page: Page, times = 1): Promise<void> {
    for (let count = 0; count < times; count++) {
      const failure = (await this.visit([page], 120_000))[0]?.failure;
      if (failure !== undefined) throw new Error(`${page.app} did not serve ${page.url}: ${failure}`);
    }
  }

  /** Requests each page every two seconds until it is served. Resolves to all requests, and the pages never served. */
  async waitFor(pages: readonly Page[], timeoutMs: number): Promise<{ visits: Visit[]; missing: readonly Page[] }> {
    const deadlineMs = performance.now() + timeoutMs;
    const visits: Visit[] = [];
    let missing = pages;
    for (;;) {
      const round = await this.visit(missing, 10_000);
      visits.push(...round);
      missing = missing.filter((_, index) => round[index]?.failure !== undefined);
      if (missing.length === 0 || performance.now() > deadlineMs) return { visits, missing };
      await delay(2000);
    }
  }

  async start(busy: Page, rare: readonly Page[]): Promise<void> {
    await this.#child.request({ do: "start", busy, rare: [...rare] } satisfies Command, () => undefined);
  }

  stop(): Promise<Traffic> {
    return this.#child.request({ do: "stop" } satisfies Command, Traffic.parse);
  }

  end(): Promise<void> {
    return this.#child.end();
  }
}
