/** What a host with only IPv6 needs from the internet: DNS, a registry and a CA, all on the test network's router. */
import { type ChildProcess, spawn } from "node:child_process";
import { openSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { installMissing } from "../../../scripts/docker.ts";
import { pki } from "../../../src/control/ingress/certificates.test_support.ts";
import { eventually, must } from "../../e2e/support/command.ts";
import type { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { ipv6Router } from "../../e2e/support/systemd_host.ts";

/** Outside the hosts' own network, so that they need their default route. */
const address = "2001:db8:ffff::1";
export const registryHost = "registry.example.net";
const [caHost, registryUrl] = ["ca.example.net", `http://${registryHost}:5000`];

export class Ipv6Internet {
  readonly #network: TestNetwork;
  readonly #directory: string;
  readonly #running: ChildProcess[] = [];
  #caPem = "";

  constructor(network: TestNetwork, directory: string) {
    this.#network = network;
    this.#directory = directory;
  }

  /** The registry serves the images of this machine's Docker under the names that are their keys. */
  async start(images: Readonly<Record<string, string>>): Promise<void> {
    installMissing({ pebble: "pebble" }, console.log);
    const file = (name: string) => join(this.#directory, name);
    await mkdir(file("images"));
    const unpack = ['docker save "$@" | tar -x -C "$0"', file("images"), ...Object.values(images)];
    await must("sh", ["-c", ...unpack], { timeoutMs: 900_000 });
    await this.#network.inside("ip", "link", "set", "lo", "up");
    await this.#network.inside("ip", "address", "add", `${ipv6Router}/64`, "dev", "wharf0", "nodad");
    await this.#network.inside("ip", "address", "add", `${address}/128`, "dev", "lo");

    const ca = await pki.createCa("HTTPS of the test's CA", 1);
    const pair = await pki.issue(ca, { commonName: caHost, dnsNames: [caHost], usages: ["server"], validDays: 1 });
    this.#caPem = ca.certificatePem;
    await writeFile(file("tls.crt"), pair.certificatePem);
    await writeFile(file("tls.key"), pair.privateKeyPem);
    const pebble = {
      ...{ listenAddress: `[${address}]:14000`, managementListenAddress: "[::1]:15000", httpPort: 80, tlsPort: 443 },
      ...{ certificate: file("tls.crt"), privateKey: file("tls.key") },
    };
    await writeFile(file("pebble.json"), JSON.stringify({ pebble }));
    const unused = ["http01", "https01", "tlsalpn01", "defaultIPv4"].map((flag) => `-${flag}=`);
    const dns = [`-dns01=[${address}]:53`, `-defaultIPv6=${address}`, "-management=[::1]:8055"];
    await this.#listen(8055, "pebble-challtestsrv", ...unused, ...dns);
    await this.#listen(14000, "pebble", "-config", file("pebble.json"), "-dnsserver", `[${address}]:53`);
    await this.#listen(
      5000,
      process.execPath,
      join(import.meta.dirname, "../../e2e/programs/archive_registry.ts"),
      file("images"),
    );
    for (const [name, image] of Object.entries(images))
      await this.#curl(`http://[::1]:5000/${basename(name)}/move/${basename(image)}`);
  }

  async #listen(port: number, ...command: string[]): Promise<void> {
    const log = openSync(join(this.#directory, `${port}.log`), "a");
    const env = { ...process.env, PEBBLE_VA_NOSLEEP: "1" };
    const enter = `--net=/var/run/netns/${this.#network.name}`;
    this.#running.push(spawn("nsenter", [enter, ...command], { env, stdio: ["ignore", log, log] }));
    await eventually(
      `port ${port}`,
      async () => (await this.#network.inside("ss", "-Hltn", `sport = :${port}`)) !== "",
    );
  }

  #curl(...args: string[]): Promise<string> {
    return this.#network.inside("curl", "-fsSk", "--noproxy", "*", ...args);
  }

  /** Gives the domain an AAAA record, and no other. */
  async point(domain: string, hostAddress: string): Promise<void> {
    const record = JSON.stringify({ host: domain, addresses: [hostAddress] });
    for (const action of ["clear", "add"]) await this.#curl("-d", record, `http://[::1]:8055/${action}-aaaa`);
  }

  /** The root of the certificates that the CA issues. */
  rootPem(): Promise<string> {
    return this.#curl("https://[::1]:15000/roots/0");
  }

  /** Makes a host use these servers in place of the public ones. Docker must be restarted afterwards. */
  get hostSetup(): string {
    return `
      rm -f /etc/resolv.conf; echo 'nameserver ${address}' >/etc/resolv.conf
      mkdir -p /etc/docker /etc/wherry
      echo '${JSON.stringify({ "registry-mirrors": [registryUrl], "insecure-registries": [`${registryHost}:5000`] })}' >/etc/docker/daemon.json
      echo '${this.#caPem}' >/etc/wherry/ca.crt
      mkdir -p /etc/systemd/system/wherry.service.d
      printf '%s\\n' '[Service]' Environment=WHERRY_ACME_DIRECTORY_URL=https://${caHost}:14000/dir \\
        Environment=WHERRY_ACME_CA_FILE=/etc/wherry/ca.crt >/etc/systemd/system/wherry.service.d/ca.conf`;
  }

  stop(): void {
    for (const child of this.#running) child.kill("SIGKILL");
  }
}
