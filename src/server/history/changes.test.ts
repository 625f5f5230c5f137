import { expect, test } from "bun:test";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { startThreeServers } from "../../sim/fleet.ts";
import { simulate } from "../../sim/simulation.ts";
import { changeEventReason, changeOf, historyPath } from "../../wherry_api/cluster/event_history.ts";

test(
  "the history records which user changed which fields of a workload",
  () =>
    simulate(23, async (sim) => {
      const { clock } = sim;
      const [n1, n2] = await startThreeServers(sim);
      if (n1 === undefined || n2 === undefined) throw new Error("expected three servers");
      const complete = <T>(work: Promise<T>) => clock.complete(work, 10_000);
      const web = { namespace: "default", name: "web" };
      const labels = { app: "web" };
      const template = { metadata: { labels }, spec: { containers: [{ name: "app", image: "nginx:1" }] } };
      await complete(
        n1.client.create(deploymentKind, { metadata: web, spec: { selector: { matchLabels: labels }, template } }),
      );
      const patch = async (body: object, client = n1.client) => {
        await complete(client.patch(deploymentKind, web, "application/strategic-merge-patch+json", body));
        await clock.advance(2000);
      };
      const containers = [{ name: "app", image: "nginx:2", env: [{ name: "PASSWORD", value: "oar" }] }];
      await patch({ spec: { template: { spec: { containers } } } });
      for (const replicas of [2, 3, 3]) await patch({ spec: { replicas } });
      const scale = { spec: { replicas: 1 } };
      await complete(
        n1.client.patch(deploymentKind, web, "application/merge-patch+json", scale, { subresource: "scale" }),
      );
      await patch({ metadata: { annotations: { note: "no change of what runs" } } });
      // A change by a system component is not recorded.
      await patch({ spec: { minReadySeconds: 1 } }, n1.server.client);

      const token = new TextDecoder().decode(await n2.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
      const request = new Request(`https://n2:6443${historyPath}`, { headers: { authorization: `Bearer ${token}` } });
      const { items } = await (await complete(n2.http.fetch(6443, request))).json();
      const changes = items.filter(({ reason }: { reason: string }) => reason === changeEventReason);
      expect(changes).toMatchObject([
        { message: "wherry-admin changed containers[app].image, containers[app].env", count: 1 },
        { message: "wherry-admin changed replicas", count: 3, involvedObject: { kind: "Deployment", ...web } },
      ]);
      expect(changeOf({ ...changes[1], message: "" })).toEqual({ author: "wherry-admin", fields: ["replicas"] });
      // The changes appear only in Wherry's long-term event history, not as Kubernetes Events.
      expect((await complete(n1.client.list(eventKind))).items.map(({ reason }) => reason)).not.toContain(
        changeEventReason,
      );
    }),
  120_000,
);
