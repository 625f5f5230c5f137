/** A home network, 192.168.1.0/24, whose router masquerades it to a public network, 192.0.2.0/24. */
import { must } from "./command.ts";
import type { TestNetwork } from "./docker_in_namespace.ts";

export const routerAddress = "192.168.1.1";

/** As a real modem does, it drops the packets of a connection that it does not know, and answers none of them. */
const rules = `table ip modem {
  chain out { type nat hook postrouting priority srcnat; oifname "wan0" masquerade; }
  chain pass { type filter hook forward priority 0; iifname "wan0" ct state != { established, related } drop; }
  chain in { type filter hook input priority 0; iifname "wan0" drop; }
}`;

/** The router runs in the namespace of the home's switch. */
export class NatRouter {
  readonly #home: TestNetwork;
  readonly #internet: TestNetwork;

  constructor(home: TestNetwork, internet: TestNetwork) {
    this.#home = home;
    this.#internet = internet;
  }

  async start(publicAddress: string): Promise<void> {
    await this.#ip(
      // A bridge otherwise takes the hardware address of a port, and changes it when that host is unplugged.
      "link set wharf0 address 02:00:00:00:01:01",
      `address add ${routerAddress}/24 dev wharf0`,
      `link add wan0 type veth peer name modem netns ${this.#internet.name}`,
      "link set wan0 up",
    );
    await this.#internet.inside("ip", "link", "set", "modem", "master", "wharf0", "up");
    await this.#home.inside("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward");
    await this.#home.inside("nft", rules);
    await this.connect(publicAddress);
  }

  /** Takes the public address away, with which the kernel forgets the masqueraded connections. */
  async disconnect(): Promise<void> {
    await this.#ip("route add blackhole default", "address flush dev wan0");
  }

  async connect(publicAddress: string): Promise<void> {
    await this.#ip(`address add ${publicAddress}/24 dev wan0`, "route flush type blackhole");
  }

  #ip(...commands: string[]): Promise<string> {
    return must("ip", ["-netns", this.#home.name, "-batch", "-"], { input: `${commands.join("\n")}\n` });
  }
}
