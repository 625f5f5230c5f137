import { expect, test } from "bun:test";
import { diskWith } from "../../cluster/installation/disk.test_support.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { caHash, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import { readConfig } from "../config/read_config.ts";
import { type AddressEnv, atPrivateAddress, waitForPrivateAddress, withPrivateAddress } from "./private_address.ts";

const ca = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
const token = formatJoinToken({ caSha256: caHash(ca), id: "abcdef", secret: "0123456789abcdef" });
const configOf = (address: string, ...argv: string[]) =>
  readConfig({ argv, environment: {}, readYaml: () => ({}), hostName: () => "a", hostAddress: () => address });

/** The server has 192.168.1.20 in its LAN, and is called at 10.8.0.1 over a VPN. */
async function joinOverVpn({ atLanAddress, canMove }: { atLanAddress: string | undefined; canMove: boolean }) {
  let nodeIp = "192.168.1.20";
  const fetch = async (url: string, init?: RequestInit) => {
    const { hostname, pathname } = new URL(url);
    const certificate = hostname === "10.8.0.1" ? ca : atLanAddress;
    if (certificate === undefined) throw new Error("no route to host");
    if (pathname === "/cacerts") return new Response(certificate);
    if (canMove && JSON.parse(String(init?.body)).needsMove) nodeIp = "10.8.0.1";
    return Response.json({ nodeIp, settings: {} });
  };
  const env = {
    clock: new VirtualClock(),
    disk: await diskWith({ "/var/lib/wherry/installation.json": "{}" }),
    httpClient: { fetch },
    hostAddresses: () => ["192.168.1.30", "10.8.0.2"],
    resolveIpv4: async (host: string) => host,
    sourceAddressTo: async (address: string) => (address === "10.8.0.1" ? "10.8.0.2" : "192.168.1.30"),
  };
  const config = configOf("192.168.1.30", "--server=https://10.8.0.1:6443", `--token=${token}`);
  const joined = await withPrivateAddress(config, env as unknown as AddressEnv);
  return [nodeIp, joined.nodeIp];
}

test("a join over a VPN stays in the LAN if the server answers there", async () => {
  expect(await joinOverVpn({ atLanAddress: ca, canMove: true })).toEqual(["192.168.1.20", "192.168.1.30"]);
});

test.each([undefined, "another host's answer"])("both nodes use the VPN if the LAN gives: %s", async (atLanAddress) => {
  expect(await joinOverVpn({ atLanAddress, canMove: true })).toEqual(["10.8.0.1", "10.8.0.2"]);
});

test("the join fails at once if the server cannot move", async () => {
  await expect(joinOverVpn({ atLanAddress: undefined, canMove: false })).rejects.toThrow(
    "cannot reach the server's node IP 192.168.1.20",
  );
});

test("the first server keeps its LAN address for visitors", () => {
  expect(atPrivateAddress(configOf("192.168.1.20"), "10.8.0.1").node.externalIps).toEqual(["192.168.1.20"]);
});

test("a node returns to its private address however late that comes", async () => {
  const clock = new VirtualClock();
  const disk = await diskWith({ "/var/lib/wherry/installation.json": '{"privateAddress":"10.8.0.1"}' });
  const hostAddresses = () => (clock.monotonicMs() < 600_000 ? [] : ["10.8.0.1"]);
  const waiting = waitForPrivateAddress(configOf("192.168.1.20"), { clock, disk, hostAddresses });
  expect(await clock.complete(waiting, 700_000)).toBe("10.8.0.1");
  expect(clock.monotonicMs()).toBeGreaterThanOrEqual(600_000);
});
