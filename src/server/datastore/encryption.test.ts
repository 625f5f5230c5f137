import { expect, test } from "bun:test";
import { silentLog } from "../../api/registry/cluster.test_support.ts";
import { callAll, type GroupCall } from "../../cluster/rpc/call_all.ts";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { realRandom } from "../../env/real/random.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { KeyRing } from "./encryption.ts";

test("a key rotation times out if another server does not respond, and can be attempted again", async () => {
  const clock = new VirtualClock();
  const caller = createNodeRpcClient(() => new Promise(() => {}), clock);
  const callServers: GroupCall = (operation, request, timeoutMs) =>
    callAll(caller, ["n2"], operation, request, { timeoutMs });
  const unused = undefined as never;
  const credentials = { disk: unused, random: realRandom, dataDir: "/data" };
  const options = { credentials, callServers, log: silentLog };
  const keyRing = new KeyRing({ ...options, cipher: unused, reencrypt: unused }, ["old"]);
  for (let attempt = 0; attempt < 2; attempt++)
    expect(await clock.complete(keyRing.rotate().then(String, String), 60_000)).toContain("the request timed out");
  expect(keyRing.keys).toEqual(["old"]);
});
