import { expect, test } from "bun:test";
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { publicAddressesOf } from "./public_addresses.ts";

test("a DNS server that does not answer is named, with where to look", async () => {
  const silent = createSocket("udp4");
  await new Promise<void>((resolve) => silent.bind(0, "127.0.0.1", resolve));
  const server = `127.0.0.1:${silent.address().port}`;
  const resolver = new Resolver({ timeout: 50, tries: 1 });
  resolver.setServers([server]);
  try {
    await expect(publicAddressesOf("shop.example", resolver)).rejects.toThrow(
      `this server's DNS (${server}) does not say where shop.example leads (ETIMEOUT): look at its /etc/resolv.conf`,
    );
  } finally {
    silent.close();
  }
});
