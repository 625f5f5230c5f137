/** Starts each tunnel from the namespace "home" to the namespace "public". Each leads two TCP ports to the apps. */
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { program } from "../../scripts/test_images.ts";
import { realClock } from "../../src/env/real/clock.ts";
import { connectControl } from "../../src/proxy/dataplane/control/client.ts";
import { ProxyDirectory } from "../../src/proxy/dataplane/directory.ts";
import { proxyState } from "../../src/proxy/state.test_support.ts";
import { RelayIdentity } from "../../src/wherry_api/networking/relay.ts";
import { eventually } from "../../test/e2e/support/command.ts";
import { type BenchNamespaces, builtExecutable } from "../namespaces.ts";
import { apps, portOf } from "./app.ts";
import { publicAddresses } from "./visitors.ts";

export interface Tunnel {
  readonly name: string;
  /** The first of its ports. */
  readonly port: number;
  /** The program that must be on the PATH. */
  readonly needs?: string;
  /** Resolves to the process on the public host. */
  start(hosts: BenchNamespaces, port: number): Promise<number>;
}

const [address = ""] = publicAddresses;

async function startWherry(hosts: BenchNamespaces, port: number): Promise<number> {
  const relay = (...args: string[]) => [
    builtExecutable,
    "relay",
    ...args,
    "--data-dir",
    join(hosts.directory, "relay"),
  ];
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const identity = RelayIdentity.parse(JSON.parse(hosts.run(relay("identity"), "public")));
  hosts.run(relay("trust", publicKey.export({ type: "spki", format: "der" }).toString("base64")), "public");
  const { pid } = await hosts.start(relay("serve"), /relay started/, "public");
  const files = new ProxyDirectory(join(hosts.directory, "proxy"));
  await hosts.start([builtExecutable, "data-plane", "--directory", files.path], /./, "home");
  const control = await eventually("the proxy", () => connectControl(files.socketPath, realClock));
  const publicRelay = {
    address,
    relayKey: identity.publicKey,
    clusterKey: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
    server: "home",
    roster: { claim: "bench", revision: 1, servers: ["home"] },
    list: { revision: 1, domains: [], ports: apps.map((app) => portOf(app, port)) },
    domains: [],
    ports: apps.map((app) => ({
      port: portOf(app, port),
      target: { address: "127.0.0.1", port: portOf(app) },
      allowLists: [],
    })),
  };
  await control.request({ type: "apply", state: proxyState({ publicRelay }) });
  control.close();
  await files.removeTlsKeys();
  return pid;
}

async function startRathole(hosts: BenchNamespaces, port: number): Promise<number> {
  const serverPath = join(hosts.directory, "rathole-server.toml");
  const clientPath = join(hosts.directory, "rathole-client.toml");
  const server = apps.map((app) => `[server.services.${app}]\nbind_addr = "0.0.0.0:${portOf(app, port)}"\n`);
  const client = apps.map((app) => `[client.services.${app}]\nlocal_addr = "127.0.0.1:${portOf(app)}"\n`);
  writeFileSync(serverPath, `[server]\nbind_addr = "${address}:2333"\ndefault_token = "bench"\n${server.join("")}`);
  writeFileSync(clientPath, `[client]\nremote_addr = "${address}:2333"\ndefault_token = "bench"\n${client.join("")}`);
  const { pid } = await hosts.start(["rathole", serverPath], /Listening/, "public");
  await hosts.start(["rathole", clientPath], /established/, "home");
  return pid;
}

async function startSsh(hosts: BenchNamespaces, port: number): Promise<number> {
  const key = join(hosts.directory, "ssh-key");
  hosts.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], "home");
  const users = join(hosts.directory, "passwd");
  writeFileSync(users, "root:x:0:0::/root:/bin/sh\nsshd:x:65533:65533::/run/sshd:/bin/false\n");
  // `ip netns exec` gives each command its own mounts, so the host needs no user or directory for sshd.
  const prepare = `mount --bind "$0" /etc/passwd && mount -t tmpfs tmpfs /run && mkdir /run/sshd && exec "$@"`;
  const options = (...settings: string[]) => settings.flatMap((setting) => ["-o", setting]);
  const sshd = [program("/usr/sbin/sshd", "openssh-server").path, "-D", "-e", "-f", "/dev/null", "-h", key];
  const settings = options(
    `ListenAddress=${address}`,
    `AuthorizedKeysFile=${key}.pub`,
    "StrictModes=no",
    "GatewayPorts=yes",
  );
  const { pid } = await hosts.start(["sh", "-c", prepare, users, ...sshd, ...settings], /Server listening/, "public");
  const forwards = apps.flatMap((app) => ["-R", `0.0.0.0:${portOf(app, port)}:127.0.0.1:${portOf(app)}`]);
  const ssh = ["ssh", "-v", "-N", "-F", "/dev/null", "-i", key, ...forwards];
  const trust = options("StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null");
  await hosts.start([...ssh, ...trust, `root@${address}`], /remote forward success/, "home");
  return pid;
}

export const tunnels: readonly Tunnel[] = [
  { name: "Wherry", port: 7010, start: startWherry },
  { name: "rathole", port: 7020, needs: "rathole", start: startRathole },
  { name: "ssh -R", port: 7030, needs: "ssh", start: startSsh },
];
