import { expect, test } from "bun:test";
import type { HostDiagnostics } from "../../env/host_inspector.ts";
import { checkHost, creationRefusal } from "./host_checks.ts";

const docker = { version: "28.5.1", liveRestore: true, rootDir: "/var/lib/docker", storageDriver: "overlay2" };
const host: HostDiagnostics = {
  hostName: "a",
  disks: [],
  memory: undefined,
  clockSynchronised: true,
  docker,
  dockerSettings: "",
  inotify: undefined,
  units: { wherry: "disabled", docker: "enabled" },
  listening: [],
  routes: [],
  missingPrograms: [],
  firewall: undefined,
};
const config = {
  dataDir: "/data",
  dockerHost: undefined,
  disable: [],
  clusterCidr: "10.42.0.0/16",
  serviceCidr: "10.43.0.0/16",
};
const route = (cidr: string, hasGateway = false) => ({ routes: [{ cidr, hasGateway }] });
const fullDisk = { path: "/data", sizeBytes: 1e10, availableBytes: 1e6, inodes: 0, freeInodes: 0 };

// biome-ignore format: a table
test.each<[string, Partial<HostDiagnostics>, string[], string | undefined]>([
  ["no problem", route("192.168.1.0/24"), [], undefined],
  ["a LAN in the pods' range", route("10.42.0.0/24"), ["AddressesTaken"], "--cluster-cidr 10.52.0.0/16"],
  ["a VPN in the Services' range", route("10.43.7.0/24", true), ["AddressesTaken"], "--service-cidr 10.53.0.0/16"],
  ["a LAN around both ranges", route("10.0.0.0/8"), ["AddressesTaken", "AddressesTaken"], "--cluster-cidr 172.28.0.0/16"],
  ["a provider's wide route", route("10.0.0.0/8", true), ["AddressesTaken", "AddressesTaken"], undefined],
  ["an old Docker", { docker: { ...docker, version: "19.03.1" } }, ["DockerOld"], "Docker 19.03.1 is too old"],
  ["no nft", { missingPrograms: ["nft"] }, ["ProgramMissing"], "apt-get install -y nftables"],
  ["a Docker that is still starting", { docker: { problem: "refused" } }, ["DockerAway"], undefined],
  ["a full disk", { disks: [fullDisk] }, ["DiskFull"], undefined],
])("creating a cluster on a host with %s", async (_, change, ids, refusal) => {
  const findings = await checkHost({ inspect: async () => ({ ...host, ...change }), run: async () => 0 }, config);
  expect<unknown>([findings.map(({ id }) => id), creationRefusal(findings)]).toEqual([ids, refusal && expect.stringContaining(refusal)]);
});
