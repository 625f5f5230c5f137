import { expect, test } from "bun:test";
import type { Peer } from "../../env/http.ts";
import { AttemptLimiter } from "./attempts.ts";

test.each<[string, (address: string) => Peer]>([
  ["connects itself", (address) => ({ address })],
  ["comes through the ingress", (forwardedFor) => ({ address: "10.0.0.1", forwardedFor })],
])("a client that %s is limited with its whole /64, and alone", async (_, peerAt) => {
  const limiter = new AttemptLimiter({ now: () => 0, monotonicMs: () => 0, schedule: () => ({ cancel() {} }) });
  const fail = (address: string) => limiter.run(peerAt(address), () => Promise.reject(new Error("wrong password")));
  for (let host = 1; host <= 10; host++) await expect(fail(`2001:db8::${host}`)).rejects.toThrow("wrong password");
  await expect(fail("2001:db8::99")).rejects.toThrow("Too many attempts");
  await expect(fail("2001:db8:1::1")).rejects.toThrow("wrong password");
});
