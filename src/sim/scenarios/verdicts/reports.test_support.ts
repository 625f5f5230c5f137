/** Reads what a visitor gets from the domain of the project "shop", and what each of Wherry's reports says about it. */
import { z } from "zod";
import { appsOf } from "../../../console/app/model/apps.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { domainChecksPath, portChecksPath } from "../../../wherry_api/networking/checks.ts";
import { projectDir, type Shop } from "../shop.test_support.ts";

export const host = "shop.example.com";

export interface Report {
  readonly isGreen: boolean;
  readonly text: string;
}

const AlertMessage = z.object({
  alerts: z.object({ key: z.string(), status: z.string(), finding: z.string() }).array(),
});
const CommitStatus = z.object({ state: z.string(), description: z.string() });
const Status = z.object({ apps: z.object({ namespace: z.string(), health: z.string() }).loose().array() });
const Why = z.object({ healthy: z.boolean(), causes: z.unknown().array() });

export class Reports {
  /** The alerts about the project, in the order in which they were sent. */
  readonly alerts: z.infer<typeof AlertMessage>["alerts"] = [];
  /** The last status of each commit, oldest commit first. */
  readonly #commitStatuses = new Map<string, z.infer<typeof CommitStatus>>();
  readonly #shop: Shop;

  private constructor(shop: Shop) {
    this.#shop = shop;
  }

  /** Receives the cluster's alerts and its commit statuses. */
  static async subscribe(shop: Shop): Promise<Reports> {
    const reports = new Reports(shop);
    shop.cluster.node.internet = {
      async fetch(url, init) {
        const body: unknown = JSON.parse(String(init?.body));
        if (url.includes("/statuses/")) reports.#commitStatuses.set(url, CommitStatus.parse(body));
        else reports.alerts.push(...AlertMessage.parse(body).alerts.filter(({ key }) => key.includes("shop")));
        return Response.json({}, { status: 201 });
      },
    };
    const settings = "to: [webhook: https://alerts.example.com]\nminInterval: 1m";
    await shop.cluster.writeProjectFiles(projectDir, { "alerts.yaml": settings });
    await shop.mustRun("create secret generic wherry-alerts -n kube-system --from-file=alerts.yaml");
    return reports;
  }

  /**
   * The status of the project's own response to a visitor who starts at port 80, follows a redirect to HTTPS, and is
   * let in. Undefined if the request does not get that far.
   */
  async visit(domain = host): Promise<number | undefined> {
    const { node } = this.#shop.cluster;
    if (node.proxy.hostProcesses.has(80)) return undefined;
    const { items: pods } = await node.client.list(podKind, { namespace: "shop" });
    return (node.proxy.state?.http?.listeners ?? [])
      .flatMap(({ hosts }) => hosts.filter(({ name }) => name === domain))
      .flatMap(({ routes }) => routes.flatMap(({ backends }) => backends).flatMap(({ endpoints }) => endpoints))
      .filter(({ address }) => pods.some(({ status }) => status.podIP === address))
      .flatMap(({ address, port }) => node.podStatusAt(address, port) ?? [])[0];
  }

  async status(): Promise<Report> {
    const { code, stdout } = await this.#shop.run("status -o json");
    const apps = Status.parse(JSON.parse(stdout)).apps.filter(({ namespace }) => namespace === "shop");
    const isGreen = code === 0 && apps.every(({ health }) => health === "healthy" || health === "stopped");
    return { isGreen, text: (await this.#shop.run("status")).stdout };
  }

  async why(service: string): Promise<Report> {
    const { stdout, stderr } = await this.#shop.run(`why ${service} -n shop -o json`);
    if (stdout === "") return { isGreen: false, text: stderr };
    const { healthy, causes } = Why.parse(JSON.parse(stdout));
    return { isGreen: healthy, text: JSON.stringify(causes) };
  }

  /** Computes the console's list of apps from the API, as its page does. */
  async console(): Promise<Report> {
    const { cluster } = this.#shop;
    const { client } = cluster.node;
    const shop = { namespace: "shop" };
    const objects = {
      deployments: (await client.list(deploymentKind, shop)).items,
      replicaSets: (await client.list(replicaSetKind, shop)).items,
      pods: (await client.list(podKind, shop)).items,
      services: (await client.list(serviceKind, shop)).items,
      ingresses: (await client.list(ingressKind, shop)).items,
      statefulSets: [],
      daemonSets: [],
      jobs: [],
      cronJobs: [],
    };
    const read = async (path: string) => JSON.parse(await this.#shop.mustRun(`get --raw ${path}?namespace=shop`)).items;
    const apps = appsOf(objects, cluster.nowMs(), {
      domainChecks: await read(domainChecksPath),
      portChecks: await read(portChecksPath),
    });
    const isGreen = apps.every(({ health }) => health === "good" || health === "idle");
    return { isGreen, text: apps.map(({ status }) => status.reason).join() };
  }

  alert(): Report {
    const firing = [...new Map(this.alerts.map((alert) => [alert.key, alert])).values()].filter(
      ({ status }) => status === "firing",
    );
    return { isGreen: firing.length === 0, text: firing.map(({ finding }) => finding).join("\n") };
  }

  /** The state that the Git provider shows for the newest commit. */
  commitState(): string | undefined {
    return [...this.#commitStatuses.values()].at(-1)?.state;
  }

  async all(service = "web"): Promise<Record<"alert" | "status" | "why" | "console", Report>> {
    const alert = this.alert();
    return { alert, status: await this.status(), why: await this.why(service), console: await this.console() };
  }
}
