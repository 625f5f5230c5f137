import { expect, test } from "bun:test";
import { continuousBackupAnnotation } from "../../../wherry_api/deploy/databases.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { flushBeforeOtherData } from "./flush.ts";

function database(data: object, script = "/srv/init.sql") {
  const volumeMounts = [
    { name: "data", mountPath: "/var/lib/postgresql" },
    { name: "init", mountPath: "/docker-entrypoint-initdb.d/init.sql" },
  ];
  const volumes = [
    { name: "data", ...data },
    { name: "init", hostPath: { path: script } },
  ];
  return {
    kind: "Deployment",
    metadata: { name: "db", annotations: { [continuousBackupAnnotation]: "true" } },
    spec: { template: { spec: { containers: [{ name: "db", image: "postgres:18", volumeMounts }], volumes } } },
    status: { availableReplicas: 1 },
  };
}
const claim = (claimName: string) => ({ persistentVolumeClaim: { claimName } });
const path = (path: string) => ({ hostPath: { path } });
const both = ["/wherry/v1/databases/flush", "NewWritesUnprotected"];

test.each([
  ["another claim", database(claim("data-pg18")), database(claim("data")), both],
  ["another directory", database(path("/srv/18")), database(path("/srv/17")), both],
  ["the same data, with another script", database(claim("data")), database(claim("data"), "/srv/other.sql"), []],
])("a database is flushed, with a warning, only if it leaves its data: %s", async (_, live, next, expected) => {
  const seen: unknown[] = [];
  // Safe casts: only these fields are read.
  const context = {
    api: { json: async ({ path }: { path: string }) => seen.push(path) },
    report: ({ code }: { code: string }) => seen.push(code),
  } as unknown as DeployContext;
  await flushBeforeOtherData(context, { name: "db", object: live } as unknown as LiveObject, next);
  expect(seen).toEqual(expected);
});
