/** What the servers find outside: DNS, a CA (Pebble) and a load balancer (HAProxy). They outlive this process. */
import { spawn } from "node:child_process";
import { existsSync, openSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { program } from "../../../scripts/test_images.ts";
import { pki } from "../../../src/control/ingress/certificates.test_support.ts";
import { eventually, must } from "../../e2e/support/command.ts";
import type { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";

const router = "192.0.2.1";
export const loadBalancerAddress = "192.0.2.9";
const caHost = "ca.example.net";

export class Internet {
  readonly #network: TestNetwork;
  readonly #directory: string;

  /** `directory` is the one that the hosts see as /shared. */
  constructor(network: TestNetwork, directory: string) {
    this.#network = network;
    this.#directory = directory;
  }

  /** The load balancer has an address of its own, because the servers expect a PROXY header from it. */
  get loadBalancerNamespace(): string {
    return `${this.#network.name}-lb`;
  }

  /** As in a cloud, the switch drops every packet from or to an address outside its subnet. */
  async start(): Promise<void> {
    const file = (name: string) => join(this.#directory, name);
    await this.#network.inside("ip", "link", "set", "lo", "up");
    // A bridge otherwise takes the hardware address of a port, and changes it when that host is unplugged.
    await this.#network.inside("ip", "link", "set", "wharf0", "address", "02:00:00:00:00:01");
    await this.#network.inside("ip", "address", "add", `${router}/24`, "dev", "wharf0");
    const rules = "ip saddr != 192.0.2.0/24 drop; ip daddr != 192.0.2.0/24 drop;";
    await this.#filter("cloud", rules);

    const ca = await pki.createCa("HTTPS of the test's CA", 7);
    const pair = await pki.issue(ca, { commonName: caHost, dnsNames: [caHost], usages: ["server"], validDays: 7 });
    await writeFile(file("ca.crt"), ca.certificatePem);
    await writeFile(file("tls.crt"), pair.certificatePem);
    await writeFile(file("tls.key"), pair.privateKeyPem);
    const unused = ["http01", "https01", "tlsalpn01", "defaultIPv4", "defaultIPv6"].map((flag) => `-${flag}=`);
    const dns = [`-dns01=${router}:53`, "-management=127.0.0.1:8055"];
    const { name } = this.#network;
    await this.#listen(name, 8055, program("/usr/bin/pebble-challtestsrv", "pebble"), [...unused, ...dns]);
    await this.point(caHost, [router]);
    await this.startCa(90 * 86_400);
  }

  /** Replaces a CA that is running. The new one knows none of its accounts. */
  async startCa(certificateSeconds: number): Promise<void> {
    const file = (name: string) => join(this.#directory, name);
    const listener = () => this.#network.inside("ss", "-Hltnp", "sport = :14000");
    const pid = /pid=(\d+)/.exec(await listener())?.[1];
    if (pid !== undefined) process.kill(Number(pid), "SIGKILL");
    await eventually("the CA to exit", async () => (await listener()) === "");
    const pebble = {
      ...{ listenAddress: `${router}:14000`, managementListenAddress: "127.0.0.1:15000", httpPort: 80, tlsPort: 443 },
      ...{ certificate: file("tls.crt"), privateKey: file("tls.key"), certificateValidityPeriod: certificateSeconds },
    };
    await writeFile(file("pebble.json"), JSON.stringify({ pebble }));
    const flags = ["-config", file("pebble.json"), "-dnsserver", `${router}:53`];
    await this.#listen(this.#network.name, 14000, program("/usr/bin/pebble", "pebble"), flags);
  }

  async startLoadBalancer(config: string): Promise<void> {
    const name = this.loadBalancerNamespace;
    if (existsSync(`/var/run/netns/${name}`)) return;
    await must("ip", ["netns", "add", name]);
    const commands = [
      `link add uplink0 type veth peer name ${name} netns ${this.#network.name}`,
      `address add dev uplink0 ${loadBalancerAddress}/24`,
      "link set uplink0 up",
    ];
    await must("ip", ["-netns", name, "-batch", "-"], { input: `${commands.join("\n")}\n` });
    await this.#network.inside("ip", "link", "set", name, "master", "wharf0", "up");
    const file = join(this.#directory, "haproxy.cfg");
    await writeFile(file, config);
    await this.#listen(name, 443, program("/usr/sbin/haproxy", "haproxy"), ["-db", "-n", "1000", "-f", file]);
  }

  async #listen(namespace: string, port: number, { path, root }: ReturnType<typeof program>, args: readonly string[]) {
    const log = openSync(join(this.#directory, `${port}.log`), "a");
    const libraries = ["usr/lib", "usr/lib/x86_64-linux-gnu"].map((directory) => join(root, directory)).join(":");
    // Without the reuse of authorizations, every renewal needs a challenge.
    const env = { PATH: process.env.PATH, LD_LIBRARY_PATH: libraries, PEBBLE_VA_NOSLEEP: "1", PEBBLE_AUTHZREUSE: "0" };
    const enter = `--net=/var/run/netns/${namespace}`;
    spawn("nsenter", [enter, path, ...args], { env, stdio: ["ignore", log, log], detached: true }).unref();
    await eventually(
      `port ${port}`,
      async () => (await must("nsenter", [enter, "ss", "-Hltn", `sport = :${port}`])) !== "",
    );
  }

  #filter(table: string, rules: string): Promise<string> {
    return this.#network.inside(
      "nft",
      `table bridge ${table} { chain filter { type filter hook forward priority 0; ${rules} }; }`,
    );
  }

  /** While `work` runs, the server reaches the load balancer and the visitors, but not the other servers. */
  async whileCutOff(address: string, work: () => Promise<void>): Promise<void> {
    const drop = (from: string, to: string) => `ip ${from} ${address} ip ${to} != ${loadBalancerAddress} drop;`;
    await this.#filter("cut", `${drop("saddr", "daddr")} ${drop("daddr", "saddr")}`);
    await work().finally(() => this.#network.inside("nft", "delete table bridge cut"));
  }

  /** Replaces the domain's A records. */
  async point(domain: string, addresses: readonly string[]): Promise<void> {
    const record = JSON.stringify({ host: domain, addresses });
    for (const action of ["clear", "add"])
      await this.#network.inside("curl", "-fsS", "--noproxy", "*", "-d", record, `http://127.0.0.1:8055/${action}-a`);
  }

  /** Makes a host use this DNS server and this CA. */
  get hostSetup(): string {
    return `rm -f /etc/resolv.conf; echo 'nameserver ${router}' >/etc/resolv.conf
      printf '%s\\n' WHERRY_ACME_DIRECTORY_URL=https://${caHost}:14000/dir WHERRY_ACME_CA_FILE=/shared/ca.crt >>/etc/default/wherry`;
  }
}
