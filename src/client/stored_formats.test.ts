import { expect, test } from "bun:test";
import { nodeKind } from "../kinds/core/node.ts";
import { VirtualClock } from "../sim/clock.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { SeededRandom } from "../sim/random.ts";
import { Client } from "./client.ts";
import {
  checkVersionSupportsFormats,
  markFormatInUse,
  pinFormats,
  requiredRelease,
  unpinFormats,
} from "./stored_formats.ts";

async function clusterWithNodeVersions(...versions: string[]) {
  const api = new FakeApi(new VirtualClock(), new SeededRandom(1));
  const client = new Client(api);
  const emptyNodeInfo = {
    machineID: "",
    systemUUID: "",
    bootID: "",
    kernelVersion: "",
    osImage: "",
    kubeProxyVersion: "",
  };
  for (const [index, kubeletVersion] of versions.entries()) {
    const nodeInfo = {
      ...emptyNodeInfo,
      containerRuntimeVersion: "",
      operatingSystem: "",
      architecture: "",
      kubeletVersion,
    };
    const { metadata } = await client.create(nodeKind, { metadata: { name: `n${index}` } });
    const { name, resourceVersion } = metadata;
    await client.updateStatus(nodeKind, { metadata: { name, resourceVersion }, status: { nodeInfo } });
  }
  return { api, client };
}

// "volume-holds" and "agents" are names of stored data formats. Both require Wherry 0.2.0.
test("rejects a stored data format while any node runs a release that does not support it", async () => {
  const { client } = await clusterWithNodeVersions("v1.35.0+wherry.0.2.0.g1a2b3c4d", "v1.35.0+wherry.0.1.0");
  await expect(markFormatInUse(client, "volume-holds")).rejects.toThrow('node "n1" runs 0.1.0');
  expect(await requiredRelease(client)).toBeUndefined();
  await checkVersionSupportsFormats(client, "0.1.0");
});

test("rejects older Wherry versions once a newer format has been used", async () => {
  const { api, client } = await clusterWithNodeVersions("v1.35.0+wherry.0.2.0.g1a2b3c4d", "v1.34.0");
  await markFormatInUse(client, "volume-holds");
  await markFormatInUse(client, "volume-holds");
  expect(api.calls.filter((call) => /^(create|update) configmaps/.test(call))).toHaveLength(1);
  await expect(checkVersionSupportsFormats(client, "0.1.0")).rejects.toThrow(
    "has used volume-holds, which requires 0.2.0",
  );
  await expect(pinFormats(client, "0.1.0")).rejects.toThrow("too old");
  await checkVersionSupportsFormats(client, "0.2.0-dev+src.00ff00ff");
});

test("rejects a format while an upgrade could still roll back to an older version", async () => {
  const { client } = await clusterWithNodeVersions("v1.35.0+wherry.0.2.0.g1a2b3c4d");
  await pinFormats(client, "0.1.0");
  await expect(markFormatInUse(client, "agents")).rejects.toThrow("is in progress");
  await unpinFormats(client);
  await markFormatInUse(client, "agents");
  expect(await requiredRelease(client)).toEqual({ format: "agents", release: "0.2.0" });
});
