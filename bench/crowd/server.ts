/** One server with Docker and Wherry, in a network namespace. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { dockerdCommand } from "../../scripts/docker_releases.ts";
import { dockerGogc } from "../../src/health/diagnosis/findings/docker_heap.ts";
import { DockerInNamespace, type TestNetwork } from "../../test/e2e/support/docker_in_namespace.ts";
import { executable } from "../../test/e2e/support/node_under_test.ts";
import { loadImages } from "../../test/real_apps/load_images.ts";
import { Owner } from "../../test/real_apps/owner.ts";
import { type App, homePage, images, installPages, writeProject } from "./apps.ts";
import { DaemonCgroup } from "./daemon_cgroup.ts";
import type { Visitors } from "./visitors.ts";
import type { Page } from "./visits.ts";

const ContainerStatus = z.object({
  name: z.string(),
  restartCount: z.number(),
  containerID: z.string().optional(),
  state: z.object({ terminated: z.object({ reason: z.string().optional() }).optional() }).optional(),
  lastState: z.object({ terminated: z.object({ reason: z.string().optional() }).optional() }).optional(),
});
const Pods = z.object({
  items: z
    .object({
      metadata: z.object({ namespace: z.string(), name: z.string() }),
      status: z.object({ reason: z.string().optional(), containerStatuses: ContainerStatus.array().default([]) }),
    })
    .array(),
});

export interface Container {
  readonly app: string;
  /** Includes the pod's name. */
  readonly name: string;
  readonly id: string | undefined;
  /** Restarts, and the pod's eviction. */
  readonly deaths: number;
  readonly lastReason: string | undefined;
}

export class Server {
  readonly host: DockerInNamespace;
  readonly address: string;
  readonly cgroup: DaemonCgroup;
  #isOn = false;
  #isInstalled = false;

  private constructor(host: DockerInNamespace, address: string) {
    this.host = host;
    this.address = address;
    this.cgroup = new DaemonCgroup(host.name);
  }

  static async create(name: string, address: string, network: TestNetwork): Promise<Server> {
    return new Server(await DockerInNamespace.create(name, { address, network }), address);
  }

  async install(): Promise<void> {
    this.#isInstalled = true;
    this.#isOn = true;
    await this.host.startDocker(this.#dockerd());
    await loadImages(this.host, images);
  }

  /** Starts or restarts Wherry. With `memoryBytes`, Wherry takes that for the server's memory. */
  async startWherry(memoryBytes?: number): Promise<void> {
    await this.host.stopNode("SIGTERM");
    const override = memoryBytes === undefined ? [] : [`WHERRY_TEST_MEMORY_BYTES=${memoryBytes}`];
    await this.host.startNode({
      program: [...this.cgroup.wrapper, "env", ...override, executable],
      timeoutMs: 300_000,
      withoutEvictionFlags: true,
    });
  }

  async cutPower(): Promise<void> {
    if (!this.#isOn) return;
    this.#isOn = false;
    await this.host.cutPower();
  }

  /** Starts Docker. */
  async powerOn(): Promise<void> {
    this.#isOn = true;
    await this.host.powerOn(this.#dockerd());
  }

  directoryOf(app: App): string {
    return join(this.host.directory, app.name);
  }

  owner(app: App, timeoutMs?: number): Owner {
    return new Owner(this.host, app.name, timeoutMs);
  }

  page(app: App): Page {
    return homePage(app, `https://${this.address}`);
  }

  async deploy(app: App, visitors: Visitors, overrides?: object): Promise<void> {
    writeProject(this.directoryOf(app), app, overrides);
    const domain = `${app.kind.service}:${app.kind.port}=${app.domain}`;
    const flags = ["-f", "compose.yaml", "--host", domain, "--tls", "internal", "--timeout", "14m"];
    await this.owner(app).mustRun("deploy", ...flags);
    await warmUp(visitors, app, this.page(app), { isNew: true });
  }

  async containers(): Promise<Container[]> {
    const { code, stdout, stderr } = await this.host.wherry("get", "pods", "--all-namespaces", "-o", "json");
    if (code !== 0) throw new Error(`Cannot list the pods: ${stderr}`);
    return Pods.parse(JSON.parse(stdout)).items.flatMap(({ metadata, status }) =>
      status.containerStatuses.map(({ name, containerID, restartCount, state, lastState }) => ({
        app: metadata.namespace,
        name: `${metadata.namespace}/${metadata.name}/${name}`,
        id: containerID?.replace("docker://", ""),
        deaths: restartCount + (status.reason === "Evicted" ? 1 : 0),
        lastReason: status.reason ?? (state?.terminated ?? lastState?.terminated)?.reason,
      })),
    );
  }

  saveLog(path: string): void {
    writeFileSync(path, this.host.nodeLog());
  }

  async destroy(): Promise<void> {
    // Only Docker can remove its containers' cgroups.
    if (this.#isInstalled && !this.#isOn) await this.powerOn().catch(console.error);
    await this.host.destroy();
    await this.cgroup.remove().catch(console.error);
  }

  /** Has the setting that the installer offers. */
  #dockerd(): string[] {
    return [...this.cgroup.wrapper, "env", `GOGC=${dockerGogc}`, ...dockerdCommand()];
  }
}

/** Waits for the app, and has it serve ten requests, after which it has its usual size. */
export async function warmUp(visitors: Visitors, app: App, home: Page, { isNew = false } = {}): Promise<void> {
  const install = isNew ? installPages(home, app) : undefined;
  await visitors.waitFor([install?.form ?? home], 240_000);
  if (install !== undefined) await visitors.mustVisit(install.submit);
  await visitors.mustVisit(home, 10);
}
