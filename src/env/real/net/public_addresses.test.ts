import { expect, test } from "bun:test";
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { publicAddressesOf } from "./public_addresses.ts";

test("a lookup timeout names the DNS server and suggests what to check", async () => {
  const silentSocket = createSocket("udp4");
  await new Promise<void>((resolve) => silentSocket.bind(0, "127.0.0.1", resolve));
  const server = `127.0.0.1:${silentSocket.address().port}`;
  const resolver = new Resolver({ timeout: 50, tries: 1 });
  resolver.setServers([server]);
  try {
    await expect(publicAddressesOf("shop.example", resolver)).rejects.toThrow(
      `the DNS lookup of shop.example failed (ETIMEOUT, servers ${server}): check this server's /etc/resolv.conf`,
    );
  } finally {
    silentSocket.close();
  }
});

test("A and AAAA records are both returned, and either may be missing", async () => {
  const lookUp = (a: string, aaaa: string) => {
    const fakeResolve = (addressOrErrorCode: string) => async () =>
      addressOrErrorCode.startsWith("E") ? Promise.reject({ code: addressOrErrorCode }) : [addressOrErrorCode];
    return publicAddressesOf("shop.example", {
      resolve4: fakeResolve(a),
      resolve6: fakeResolve(aaaa),
      getServers: () => [],
    });
  };
  expect(await lookUp("192.0.2.1", "2001:db8::1")).toEqual(["192.0.2.1", "2001:db8::1"]);
  expect(await lookUp("ENODATA", "2001:db8::1")).toEqual(["2001:db8::1"]);
  expect(await lookUp("192.0.2.1", "ETIMEOUT")).toEqual(["192.0.2.1"]);
  expect(await lookUp("ENOTFOUND", "ENOTFOUND")).toEqual([]);
});
