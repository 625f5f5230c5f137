import { expect, test } from "bun:test";
import { customResourceDefinitionKind, isConditionTrue } from "../../kinds/apiextensions/custom_resource_definition.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { customKinds } from "../../kinds/custom/custom_kind.ts";
import { parseQuantity } from "../../kinds/machinery/quantity.ts";
import { podMetricsKind } from "../../kinds/metrics/usage.ts";
import { caHash, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import type { SimulatedDisk } from "../devices/disk.ts";
import { fetchMembers, joinToken, startFirstServer, startThreeServers } from "../fleet.ts";
import { SharedNetwork, SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";

test("a Deployment spreads over three servers and survives the loss of the leader", async () => {
  await simulate(7, async (sim) => {
    const nodes = await startThreeServers(sim);
    const { clock } = sim;
    const [first, second] = nodes;
    if (first === undefined || second === undefined) throw new Error("expected three nodes");
    const names = (await clock.complete(second.server.client.list(nodeKind), 5000)).items.map(
      ({ metadata }) => metadata.name,
    );
    expect(names).toEqual(["n1", "n2", "n3"]);
    const labels = { app: "web" };
    await clock.complete(
      second.server.client.create(deploymentKind, {
        metadata: { namespace: "default", name: "web" },
        spec: {
          replicas: 6,
          selector: { matchLabels: labels },
          template: { metadata: { labels }, spec: { containers: [{ name: "web", image: "nginx:1" }] } },
        },
      }),
      5000,
    );
    const readyReplicas = async (via: SimulatedNode) => {
      const name = { namespace: "default", name: "web" };
      return (await clock.complete(via.server.client.get(deploymentKind, name), 20_000)).status.readyReplicas;
    };
    for (let tries = 0; tries < 60 && (await readyReplicas(second)) !== 6; tries++) await clock.advance(500);
    expect(await readyReplicas(second)).toBe(6);
    const pods = (await clock.complete(second.server.client.list(podKind), 5000)).items;
    const counts = nodes.map(({ name }) => pods.filter(({ spec }) => spec.nodeName === name).length);
    expect(counts).toEqual([2, 2, 2]);

    first.kill();
    await clock.advance(12_000);
    await clock.complete(
      second.server.client.patch(
        deploymentKind,
        { namespace: "default", name: "web" },
        "application/merge-patch+json",
        {
          spec: { replicas: 7 },
        },
      ),
      20_000,
    );
    for (let tries = 0; tries < 60; tries++) {
      const { items } = await clock.complete(second.server.client.list(podKind), 20_000);
      if (items.filter(({ status }) => status.phase === "Running").length >= 7) break;
      await clock.advance(500);
    }
    const after = (await clock.complete(second.server.client.list(podKind), 5000)).items;
    expect(after.filter(({ status }) => status.phase === "Running").length).toBe(7);
  });
});

test("every server serves the pod metrics of all nodes", async () => {
  await simulate(8, async (sim) => {
    const nodes = await startThreeServers(sim);
    const { clock } = sim;
    const [first] = nodes;
    if (first === undefined) throw new Error("expected three nodes");
    for (const node of nodes) {
      const spec = { nodeName: node.name, containers: [{ name: "web", image: "nginx:1" }] };
      const pod = { metadata: { namespace: "default", name: `web-${node.name}` }, spec };
      await clock.complete(first.server.client.create(podKind, pod), 5000);
    }
    await clock.advance(5000);
    for (const [index, node] of nodes.entries())
      node.kernelFiles.setUsage(`web-${node.name}`, { cores: (index + 1) / 4, memoryBytes: 2 ** (20 + index) });
    await clock.advance(60_000);
    for (const { server } of nodes) {
      const list = server.client.list(podMetricsKind, { namespace: "default" });
      const { items } = await clock.complete(list, 10_000);
      const used = items.map(({ metadata, containers }) => {
        const { cpu = "0", memory } = containers[0]?.usage ?? {};
        return [metadata.name, Math.round(Number(parseQuantity(cpu).nanos) / 1e6), memory];
      });
      expect(used).toEqual([
        ["web-n1", 250, "1Mi"],
        ["web-n2", 500, "2Mi"],
        ["web-n3", 750, "4Mi"],
      ]);
    }
  });
});

test("a server with a different cluster CIDR is rejected before it becomes a member", async () => {
  await simulate(9, async (sim) => {
    const sharedNetwork = new SharedNetwork(sim);
    const { first, flags } = await startFirstServer(sim, sharedNetwork);
    const conflictingFlags = [...flags, "--cluster-cidr", "10.99.0.0/16"];
    const second = new SimulatedNode(sim, { name: "n2", address: "192.0.2.2", sharedNetwork, flags: conflictingFlags });
    const outcome = await sim.clock.complete(second.start().catch(String), 60_000, "the rejection");
    expect(outcome).toContain(
      "Cannot join https://192.0.2.1:6443: this server has --cluster-cidr 10.99.0.0/16, but the cluster has 10.42.0.0/16. Start this server with --cluster-cidr 10.42.0.0/16",
    );
    const { members } = await fetchMembers(first, sim);
    expect(members.map(({ name }) => name)).toEqual(["n1"]);
  });
});

test("a join request without a valid token gets 401 before its body is checked", async () => {
  await simulate(8, async (sim) => {
    const [first] = await startThreeServers(sim);
    if (!first) throw new Error("expected three nodes");
    const caPem = new TextDecoder().decode(await first.disk.readFile("/var/lib/wherry/pki/ca.crt"));
    const join = async (secret: string, body: string) => {
      const token = formatJoinToken({ ...joinToken, secret, caSha256: caHash(caPem) });
      const init = { method: "POST", headers: { authorization: `Bearer ${token}` }, body };
      const request = new Request("https://n1:6443/wherry/v1/join", init);
      return (await sim.clock.complete(first.http.fetch(6443, request), 5000)).status;
    };
    const statuses = async (secret: string) => [
      await join(secret, "{"),
      await join(secret, "{}"),
      await join(secret, "x".repeat(100_000)),
    ];
    expect(await statuses("fedcba9876543210")).toEqual([401, 401, 401]);
    expect(await statuses(joinToken.secret)).toEqual([400, 400, 413]);
  });
});

/** Whether any file below `directory` contains `plaintext`, either literally or as part of a base64-encoded value. */
async function containsPlaintext(disk: SimulatedDisk, directory: string, plaintext: string): Promise<boolean> {
  const encodings = [plaintext, ...[0, 1, 2].map((offset) => btoa(" ".repeat(offset) + plaintext).slice(4, -4))];
  for (const name of await disk.list(directory)) {
    const path = `${directory}/${name}`;
    const text = await disk.readFile(path).then(
      (bytes) => Buffer.from(bytes).toString("latin1"),
      () => undefined,
    );
    if (
      text === undefined
        ? await containsPlaintext(disk, path, plaintext)
        : encodings.some((form) => text.includes(form))
    )
      return true;
  }
  return false;
}

test("a Secret is encrypted on disk and stays readable after key rotation", async () => {
  await simulate(8, async (sim) => {
    const nodes = await startThreeServers(sim);
    const { clock } = sim;
    const [first, second, third] = nodes;
    if (!first || !second || !third) throw new Error("expected three nodes");
    const secretRef = { namespace: "default", name: "word" };
    const plaintext = "open sesame, said the boatman";
    const data = { word: btoa(plaintext) };
    await clock.complete(second.server.client.create(secretKind, { metadata: secretRef, data }), 5000);
    const keysOf = async (node: SimulatedNode) =>
      new TextDecoder().decode(await node.disk.readFile("/var/lib/wherry/pki/encryption.keys"));
    const before = await keysOf(first);
    expect(await keysOf(third)).toBe(before);

    const token = new TextDecoder().decode(await first.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
    const rotate = () => {
      const init = { method: "POST", headers: { authorization: `Bearer ${token}` } };
      return third.http.fetch(6443, new Request("https://n3:6443/wherry/v1/encryption-keys", init));
    };
    const rotated = await clock.complete(rotate(), 20_000);
    expect(await rotated.json()).toEqual({ rewritten: expect.any(Number) });
    expect(await keysOf(first)).not.toBe(before);
    expect(await keysOf(first)).toBe(await keysOf(third));

    await clock.complete(second.stop(), 20_000);
    expect((await clock.complete(rotate(), 20_000)).status).toBe(503);
    await clock.complete(second.start(), 60_000);
    for (const node of nodes) {
      const secret = await clock.complete(node.server.client.get(secretKind, secretRef), 5000);
      expect(secret.data).toEqual(data);
      expect(await containsPlaintext(node.disk, "/var/lib/wherry/store", plaintext)).toBe(false);
    }
    // Check that the search does find unencrypted text.
    expect(await containsPlaintext(first.disk, "/var/lib/wherry/store", "kube-root-ca.crt")).toBe(true);
  });
});

test("an established CRD is served by every server", async () => {
  await simulate(9, async (sim) => {
    const nodes = await startThreeServers(sim);
    const { clock } = sim;
    const [first, second, third] = nodes;
    if (!first || !second || !third) throw new Error("expected three nodes");
    await clock.complete(third.stop(), 20_000);
    const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
    const spec = {
      group: "example.com",
      scope: "Namespaced",
      names: { plural: "boats", kind: "Boat" },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    };
    const metadata = { name: "boats.example.com" };
    const { client } = second.server;
    let definition = await clock.complete(client.create(customResourceDefinitionKind, { metadata, spec }), 20_000);
    for (let tries = 0; tries < 60 && !isConditionTrue(definition, "Established"); tries++) {
      await clock.advance(100);
      definition = await clock.complete(client.get(customResourceDefinitionKind, metadata), 5000);
    }
    const [boats] = customKinds(definition);
    if (boats === undefined) throw new Error("the definition is not established");
    const ark = { namespace: "default", name: "ark" };
    // Use another server at once, before it could have seen the CRD through a watch.
    await clock.complete(first.server.client.create(boats, { metadata: ark }), 5000);
    await clock.complete(third.start(), 60_000);
    for (const node of nodes)
      expect((await clock.complete(node.server.client.get(boats, ark), 5000)).metadata.name).toBe("ark");
  });
});
