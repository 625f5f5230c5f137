import { expect, test } from "bun:test";
import { manifestSetNameOf } from "./origins.ts";

const app = (name: string) => ({ kind: "Deployment", namespace: "shop", name });

test("finds the manifest set that defines the apps, and returns undefined if no set or several sets match", () => {
  // Each entry is a set of manifests that an earlier deploy saved, with the objects that it defines.
  const savedSets = [
    { name: "site", objects: [app("web"), { ...app("cron"), kind: "Service" }] },
    { name: "tools", objects: [null, app("cron")] },
    { name: "damaged", objects: 7 },
  ];
  const names = [["web", "db"], ["cron"], ["web", "cron"], ["db"]].map((apps) =>
    manifestSetNameOf(savedSets, apps.map(app)),
  );
  expect(names).toEqual(["site", "tools", undefined, undefined]);
});
