import { expect, test } from "bun:test";
import { allKinds } from "../../kinds/all.ts";
import { apiServiceKind } from "../../kinds/apiregistration/api_service.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { type ApiServiceContext, localApiServices, runApiServiceController } from "./api_service.ts";

test("maintains an APIService and its Available condition for every served version", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock } = cluster;
    let isUp = false;
    const checkExtension: ApiServiceContext["checkExtension"] = async ({ spec }) => {
      if (!spec.service) return { status: "True", reason: "Local", message: "" };
      return isUp ? { status: "True", reason: "Passed", message: "" } : { status: "False", reason: "X", message: "" };
    };
    const kinds = new KindRegistry(allKinds);
    cluster.run((context, signal) => runApiServiceController({ ...context, kinds, checkExtension }, signal));
    const spec = { group: "a.example.com", version: "v1", groupPriorityMinimum: 1, versionPriority: 1 };
    const metadata = { name: "v1.a.example.com" };
    await client.create(apiServiceKind, { metadata, spec: { ...spec, service: { namespace: "a", name: "a" } } });
    const availabilityByName = async () =>
      new Map(
        (await client.list(apiServiceKind)).items.map((each) => [
          each.metadata.name,
          apiServiceKind.columns[2]?.cell(each, clock.now()),
        ]),
      );
    await clock.advance(1000);
    const first = await availabilityByName();
    expect([first.get("v1.apps"), first.get("v1."), first.get(metadata.name)]).toEqual(["True", "True", "False (X)"]);
    expect(first.size).toBe(localApiServices(allKinds).size + 1);
    isUp = true;
    await client.delete(apiServiceKind, { name: "v1.apps" });
    await clock.advance(5000);
    const second = await availabilityByName();
    expect([second.get("v1.apps"), second.get(metadata.name)]).toEqual(["True", "True"]);
  }));
