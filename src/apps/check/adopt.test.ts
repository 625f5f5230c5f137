import { expect, test } from "bun:test";
import { readRecord } from "../model/record/store.ts";
import { writeRecordFromBundle } from "./adopt.ts";
import { Cluster, service } from "./cluster.test_support.ts";

test("a deployment record for an app from an older Wherry version does not mark a still-empty generated variable as set", async () => {
  const cluster = new Cluster();
  const appWithPassword = (value: string) => ({
    services: service("db", `environment: ["PW=${value}"]`),
    source: "shop",
  });
  await cluster.deploy(appWithPassword(""));
  cluster.dropRecords();
  const generated = { SERVICE_PASSWORD_DB: "generated" };
  const bundle = await cluster.bundle({ ...appWithPassword("$SERVICE_PASSWORD_DB"), environment: generated });
  const previous = [{ apiVersion: "apps/v1", kind: "Deployment", namespace: "shop", name: "db" }];
  await writeRecordFromBundle({ api: cluster.api }, { ...bundle, generated }, { previous });
  const record = await readRecord(cluster.api, { type: "compose", name: "shop", namespace: "shop" });
  expect(record?.owner).toEqual({ type: "source", name: "shop" });
  expect(record?.services.map(({ variables, interpolated = [] }) => [...variables, ...interpolated])).toEqual([[]]);
});
