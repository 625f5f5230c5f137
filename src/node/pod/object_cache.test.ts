import { expect, test } from "bun:test";
import type { Client } from "../../client/client.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import { notFound, StatusError } from "../../kinds/meta/status_error.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { ObjectCache } from "./object_cache.ts";

const createCache = (get: (name: string) => ConfigMap) => {
  const clock = new VirtualClock();
  const requestedNames: string[] = [];
  const client = {
    get: async (_: unknown, { name }: { readonly name: string }) => {
      requestedNames.push(name);
      return get(name);
    },
  } as unknown as Client;
  return { clock, requestedNames, cache: new ObjectCache(client, clock) };
};

test("an object is fetched once and cached for ten seconds", async () => {
  const { clock, requestedNames, cache } = createCache((name) => ({ metadata: { name } }));
  const find = (name: string) => cache.getCached(configMapKind, "default", name);
  const [first, second] = await Promise.all([find("ca"), find("ca")]);
  expect(first).toBe(second);
  await clock.advance(9999);
  expect(await find("ca")).toBe(first);
  await clock.advance(1);
  expect(await find("ca")).not.toBe(first);
  expect(requestedNames).toEqual(["ca", "ca"]);
});

test("a missing object is cached, but a failed request is not", async () => {
  const missing = createCache((name) => {
    throw notFound(configMapKind, name);
  });
  for (let times = 0; times < 2; times++)
    expect(await missing.cache.getCached(configMapKind, "default", "ca")).toBeUndefined();
  expect(missing.requestedNames).toHaveLength(1);

  const unavailable = createCache(() => {
    throw new StatusError(503, "ServiceUnavailable", "no quorum");
  });
  for (let times = 0; times < 2; times++)
    await expect(unavailable.cache.getCached(configMapKind, "default", "ca")).rejects.toThrow("no quorum");
  expect(unavailable.requestedNames).toHaveLength(2);
});
