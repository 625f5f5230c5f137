import { expect, test } from "bun:test";
import { savedNameOf } from "./origins.ts";

const app = (name: string) => ({ kind: "Deployment", namespace: "shop", name });

test("finds the saved manifests that list the apps, if exactly one set does", () => {
  // Each entry is a set of manifests that an earlier deploy saved, with the objects that it defines.
  const saved = [
    { name: "site", objects: [app("web"), { ...app("cron"), kind: "Service" }] },
    { name: "tools", objects: [null, app("cron")] },
    { name: "damaged", objects: 7 },
  ];
  const names = [["web", "db"], ["cron"], ["web", "cron"], ["db"]].map((apps) => savedNameOf(saved, apps.map(app)));
  expect(names).toEqual(["site", "tools", undefined, undefined]);
});
