import { expect, test } from "bun:test";
import { openNode, twoIdentities } from "../../env/real/peer/link.test_support.ts";
import { until } from "../../env/real/real.test_support.ts";
import { linkWithFallbackAddresses, withFallbackAddresses } from "./fallback_addresses.ts";

test("a member is dialled at its last address, then by its name, then at the host in --server", () => {
  const peer = { publicKey: "k", addresses: ["192.0.2.7:2390"], name: "boat" };
  const options = { peerPort: 2380, server: "https://198.51.100.7:6443" };
  expect(withFallbackAddresses(peer, options).addresses).toEqual(["192.0.2.7:2390", "boat:2390", "198.51.100.7:2390"]);
  expect(withFallbackAddresses({ ...peer, addresses: [] }, options).addresses).toEqual([]);
});

test.each([
  ["its name", "localhost", undefined],
  ["the host in --server", "nobody.invalid", "https://127.0.0.1:6443"],
])("a member whose address has changed is found by %s", async (_, name, server) => {
  const [dialerIdentity, movedIdentity] = await twoIdentities();
  const moved = await openNode(movedIdentity, [dialerIdentity.publicKeySha256]);
  const dialer = await openNode(dialerIdentity, [movedIdentity.publicKeySha256]);
  const link = linkWithFallbackAddresses({ open: async () => dialer.network }, { peerPort: 2380, server });
  const network = await link.open({ listen: undefined, identity: dialerIdentity, clusterId: () => 7n }, unusedHandler);
  // Give the peer an outdated address on which no process listens, so that only a fallback address can work.
  network.setPeers([
    { publicKey: movedIdentity.publicKeySha256, addresses: [`127.0.0.9:${moved.network.port}`], name },
  ]);
  await until(() => dialer.events.includes("connected"), "a connection");
  await Promise.all([network.close(), moved.network.close()]);
});

const unusedHandler = { admits: () => false, received: () => undefined };
