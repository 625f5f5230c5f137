/** What happens to a server in a year, in order. No event runs a `wherry` command to repair anything. */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";

export interface Year {
  readonly host: SystemdHost;
  /** Throws unless every site shows its data now. */
  checkSites(): Promise<void>;
  /** Points the domains at another address. */
  moveDomains(address: string): void;
}

export interface HostEvent {
  /** Whether every container must run throughout. */
  readonly keepsContainers?: boolean;
  happen(year: Year): Promise<unknown>;
}

const diskPressure = `wherry get nodes -o jsonpath='{.items[0].status.conditions[?(@.type=="DiskPressure")].status}'`;

export const events: Readonly<Record<string, HostEvent>> = {
  upgrade: {
    keepsContainers: true,
    happen: ({ host }) => host.run("install /shared/wherry /usr/local/bin/wherry; systemctl restart wherry"),
  },

  "full-disk": {
    keepsContainers: true,
    async happen({ host, checkSites }) {
      await host.run(`
        read -r size free < <(df -B1 --output=size,avail /srv | tail -n1)
        fallocate -l $((free - size / 100)) /srv/other-files`);
      await eventually("DiskPressure", async () => (await host.run(diskPressure)) === "True", 120_000);
      // Long enough for several rounds of eviction.
      for (const untilMs = performance.now() + 45_000; performance.now() < untilMs; await Bun.sleep(5000))
        await checkSites();
      assert.match((await host.attempt("wherry status")).stdout, /99 % full/);
      await host.run("rm /srv/other-files");
    },
  },

  "rename-and-reboot": {
    async happen({ host }) {
      await host.run("echo renamed >/etc/hostname");
      await host.reboot();
      assert.equal(await host.run("uname -n"), "renamed\n");
    },
  },

  "new-address": {
    async happen({ host, moveDomains }) {
      await host.run(`
        ip address flush dev uplink0
        ip address add 192.0.2.77/24 dev uplink0
        ip route replace default via 192.0.2.1`);
      moveDomains("192.0.2.77");
      const isReported = async () => (await host.run("wherry get nodes -o wide")).includes("192.0.2.77");
      await eventually("the node to report its new address", isReported, 120_000);
    },
  },

  "power-cut": { happen: ({ host }) => host.reboot({ isPowerCut: true }) },

  "docker-restart": { happen: ({ host }) => host.run("systemctl restart docker") },

  "docker-upgrade": {
    happen: ({ host }) =>
      host.run(`
        for program in dockerd docker-proxy containerd containerd-shim-runc-v2; do
          install /shared/docker/$program "$(command -v $program)"
        done
        systemctl restart containerd docker`),
  },
};
