import { expect, test } from "bun:test";
import { silentLog } from "../../api/registry/cluster.test_support.ts";
import type { HttpClient } from "../../env/http.ts";
import { realRandom } from "../../env/real/random.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { KeyRing } from "./encryption.ts";

test("a rotation fails, and can be repeated, if another server does not respond", async () => {
  const clock = new VirtualClock();
  const httpClient: HttpClient = {
    fetch: (_, init) => new Promise((_, reject) => init?.signal?.addEventListener("abort", reject)),
  };
  const unused = undefined as never;
  const credentials = { disk: unused, random: realRandom, dataDir: "/data" };
  const others = () => ["https://n2:6443"];
  const options = { credentials, httpClient, clock, others, log: silentLog, caPem: "", adminToken: "" };
  const ring = new KeyRing({ ...options, cipher: unused, reseal: unused }, ["old"]);
  for (let attempt = 0; attempt < 2; attempt++)
    expect(await clock.complete(ring.rotate().then(String, String), 60_000)).toContain("the request timed out");
  expect(ring.keys).toEqual(["old"]);
});
