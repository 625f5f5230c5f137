/**
 * Helpers for tests that deploy a Compose project named "shop" on a simulated server, through the command line, the web
 * console's deploy API or a Git source.
 */
import { expect, test } from "bun:test";
import { type DeployRequest, deployPath } from "../../apps/deploy/protocol/protocol.ts";
import { DeploymentRecord } from "../../apps/model/record/record.ts";
import { parseReleases } from "../../apps/model/releases/release.ts";
import { Source } from "../../apps/sources/definition/source.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { simulate } from "../simulation.ts";
import type { Files } from "../workloads/deploys/cluster.ts";
import { imageName } from "../workloads/deploys/project.ts";
import { SimCluster } from "../workloads/deploys/sim_cluster.ts";

/** The simulated host and project directory in which the CLI runs. */
export const projectDir = { host: "laptop", project: "shop" } as const;
export const image = imageName("plain:1");
export const service = (name: string, extraFields: object = {}) => ({
  [name]: { image, restart: "always", environment: { PROJECT: "shop", SERVICE: name }, ...extraFields },
});
export const composeFile = (...services: object[]) => ({
  "compose.yaml": `name: shop\nservices: ${JSON.stringify(Object.assign({}, ...services))}`,
});

export class Shop {
  readonly cluster: SimCluster;

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
  }

  run(line: string) {
    return this.cluster.wherry(projectDir, line.split(" "), 600_000);
  }

  /** Runs a command and returns its output. Fails the test unless the command exits with 0. */
  async mustRun(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(line);
    expect(code, `${line}: ${stdout}${stderr}`).toBe(0);
    return stdout + stderr;
  }

  /** Deploys the files as the console does, and returns the progress events. */
  async deploy(texts: Files, request: Omit<DeployRequest, "files"> = {}): Promise<string> {
    const files = Object.entries(texts).map(([path, text]) => ({ path, text }));
    const events = await this.cluster.post(`${deployPath}/apply`, { ...request, files });
    expect(events).toContain('"isOk":true');
    return events;
  }

  async deploymentRecord(namespace: string, name: string): Promise<DeploymentRecord> {
    const { data } = JSON.parse(await this.mustRun(`get configmap wherry-${name} -n ${namespace} -o json`));
    return DeploymentRecord.parse(JSON.parse(data["record.json"]));
  }

  async gitSource(name: string): Promise<Source> {
    return Source.parse(JSON.parse((await this.run(`source show ${name} -o json`)).stdout));
  }

  /** The number and the outcome of each release, newest first. */
  async releaseOutcomes(): Promise<string[]> {
    const { items } = JSON.parse(await this.mustRun("releases shop -o json"));
    return parseReleases(JSON.stringify(items)).map(({ number, outcome }) => `${number} ${outcome}`);
  }

  /**
   * Returns the LEVEL environment variable of each running service. Tests use LEVEL to tell which version runs. Waits
   * first for terminating containers to exit.
   */
  async levelEnvByService(): Promise<Record<string, string>> {
    await this.cluster.sleep(3000);
    const levels: Record<string, string> = {};
    for (const { environment } of await this.cluster.containers("shop")) {
      const { SERVICE: name = "", LEVEL: level } = environment;
      if (level !== undefined) levels[name] = [levels[name] ?? [], level].flat().join();
    }
    return levels;
  }

  async containerIds(): Promise<string[]> {
    return (await this.cluster.containers("shop")).map(({ id }) => id).sort();
  }
}

export const scenario = (
  title: string,
  work: (shop: Shop, cluster: SimCluster) => Promise<void>,
  limitMs = 3_600_000,
) =>
  test(
    title,
    async () => {
      await loadLazyModules();
      await simulate(1, async (sim) => {
        const cluster = new SimCluster(sim);
        const running = cluster.start().then(() => work(new Shop(cluster), cluster));
        await sim.clock.complete(running, limitMs);
      });
    },
    simulationTimeoutMs,
  );

export const configMap = (name: string, namespace = "shop") =>
  JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace }, data: { a: name } });

/** Returns what the console's editor shows for the app `name` in the namespace shop. */
export async function savedRequest(cluster: { post(path: string, body: object): Promise<string> }, name = "shop") {
  return JSON.parse(await cluster.post("/wherry/v1/deploy/saved", { namespace: "shop", name })).request;
}
