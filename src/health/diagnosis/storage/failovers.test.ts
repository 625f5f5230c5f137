import { expect, test } from "bun:test";
import { replicaAnnotation, replicatedDriver } from "../../../kinds/storage/replicated.ts";
import { failoverFindings } from "./failovers.ts";

const at = "2030-01-01T00:00:00Z";
function volume(claim: string, kind: string, namespace = "shop") {
  const promotion = { from: "n1", at, kind };
  const record = {
    version: 1,
    sequence: 1,
    epoch: 2,
    holder: "n2",
    state: "Alone",
    since: at,
    armed: false,
    promotion,
  };
  return {
    metadata: { name: claim, annotations: { [replicaAnnotation]: JSON.stringify(record) } },
    spec: { csi: { driver: replicatedDriver }, claimRef: { namespace, name: claim } },
  } as never;
}
const findingsAfter = (minutes: number, ...volumes: never[]) =>
  failoverFindings({ volumes }, Date.parse(at) + minutes * 60_000).map(({ finding }) => finding);

test("a failover is reported once for each namespace, for an hour", () => {
  const volumes = [volume("db", "automatic"), volume("files", "automatic"), volume("db", "automatic", "blog")];
  expect(findingsAfter(59, ...volumes)).toEqual([
    `the data of shop failed over from n1 to n2 at ${at}`,
    `the data of blog failed over from n1 to n2 at ${at}`,
  ]);
  expect(findingsAfter(60, ...volumes)).toEqual([]);
});

test.each(["switchover", "manual", "chosen"])("a promotion of the kind %s is not reported", (kind) => {
  expect(findingsAfter(1, volume("db", kind))).toEqual([]);
});
