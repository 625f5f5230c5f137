import { expect, test } from "bun:test";
import type { Client } from "../../client/client.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import { notFound, StatusError } from "../../kinds/meta/status_error.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { ObjectCache } from "./object_cache.ts";

const reading = (get: (name: string) => ConfigMap) => {
  const clock = new VirtualClock();
  const asked: string[] = [];
  const client = {
    get: async (_: unknown, { name }: { readonly name: string }) => {
      asked.push(name);
      return get(name);
    },
  } as unknown as Client;
  return { clock, asked, recent: new ObjectCache(client, clock) };
};

test("an object is asked for once, for all who want it within ten seconds", async () => {
  const { clock, asked, recent } = reading((name) => ({ metadata: { name } }));
  const find = (name: string) => recent.find(configMapKind, "default", name);
  const [one, other] = await Promise.all([find("ca"), find("ca")]);
  expect(one).toBe(other);
  await clock.advance(9999);
  expect(await find("ca")).toBe(one);
  await clock.advance(1);
  expect(await find("ca")).not.toBe(one);
  expect(asked).toEqual(["ca", "ca"]);
});

test("what is missing is remembered as such, an API that does not answer is asked again", async () => {
  const missing = reading((name) => {
    throw notFound(configMapKind, name);
  });
  for (let times = 0; times < 2; times++)
    expect(await missing.recent.find(configMapKind, "default", "ca")).toBeUndefined();
  expect(missing.asked).toHaveLength(1);

  const away = reading(() => {
    throw new StatusError(503, "ServiceUnavailable", "no quorum");
  });
  for (let times = 0; times < 2; times++)
    await expect(away.recent.find(configMapKind, "default", "ca")).rejects.toThrow("no quorum");
  expect(away.asked).toHaveLength(2);
});
