/** What happens to a server in a year, in order. No event runs a `wherry` command to repair anything. */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import type { Host } from "./host.ts";

export interface Year {
  readonly host: Host;
  /** Throws unless every site shows its data now. */
  checkSites(): Promise<void>;
  /** Points the domains at another address. */
  moveDomains(address: string): void;
}

export interface HostEvent {
  /** Whether every container must run throughout. */
  readonly keepsContainers?: boolean;
  /** Such an event happens only in the VM, because a container has this machine's clock. It ends all logins. */
  readonly setsClock?: boolean;
  happen(year: Year): Promise<unknown>;
}

/** Sets the clock to this far from the true time. */
const clockOffBy = (hours: number): HostEvent => ({
  keepsContainers: true,
  setsClock: true,
  async happen({ host }) {
    assert(host.hasOwnClock);
    await host.run(`date --set=@${Math.round(Date.now() / 1000) + hours * 3600}`);
  },
});

/**
 * Takes memory until less is left than the eviction threshold, keeps it for several rounds of eviction, and then takes
 * the rest. A container sees this machine's free memory, so it skips the pause. The program must be a service, because
 * the commands that we run in a container are outside its cgroup and its limit. LimitAS is a second safeguard.
 */
const memoryLeak = `
  cat >/run/leak.pl <<'END'
    sub available { open my $file, "/proc/meminfo"; local $/; <$file> =~ /MemAvailable: *(\\d+)/; $1 }
    sub take { $blocks[@blocks] = "x"; $blocks[-1] x= 8 << 20 }
    take while available() > 80 << 10;
    sleep 45;
    take while 1;
END
  systemd-run --wait --property LimitAS=4G perl /run/leak.pl`;

const diskPressure = `wherry get nodes -o jsonpath='{.items[0].status.conditions[?(@.type=="DiskPressure")].status}'`;

export const events: Readonly<Record<string, HostEvent>> = {
  upgrade: {
    keepsContainers: true,
    happen: ({ host }) => host.run("install /shared/wherry /usr/local/bin/wherry; systemctl restart wherry"),
  },

  "full-disk": {
    keepsContainers: true,
    async happen({ host, checkSites }) {
      // Wherry frees its build cache and old images, so the disk is filled again and again.
      const fill = `
        read -r size free < <(df -B1 --output=size,avail /srv | tail -n1)
        ((free <= size / 100)) || fallocate -l $((free - size / 100)) "$(mktemp /srv/other-files.XXXXXX)"
        sleep 10`;
      try {
        const isFull = async () =>
          (await host.run(`${fill}; ${diskPressure}`)) === "True" &&
          (await host.attempt("wherry status")).stdout.includes("99 % full");
        await eventually("DiskPressure, and a status of 99 % full", isFull, 180_000 * host.slowness);
        // Long enough for several rounds of eviction.
        for (const untilMs = performance.now() + 45_000; performance.now() < untilMs; await host.run(fill))
          await checkSites();
      } finally {
        await host.run("rm -f /srv/other-files.*");
      }
    },
  },

  "clock-hours-ahead": clockOffBy(6),
  "clock-hours-behind": clockOffBy(-6),
  "clock-days-ahead": clockOffBy(400 * 24),
  "clock-days-behind": clockOffBy(-30 * 24),
  "clock-corrected": clockOffBy(0),

  "rename-and-reboot": {
    async happen({ host }) {
      await host.run("echo renamed >/etc/hostname");
      await host.reboot();
      assert.equal(await host.run("uname -n"), "renamed\n");
    },
  },

  "new-address": {
    async happen({ host, moveDomains }) {
      await host.setAddress("192.0.2.77");
      moveDomains("192.0.2.77");
      const isReported = async () => (await host.run("wherry get nodes -o wide")).includes("192.0.2.77");
      await eventually("the node to report its new address", isReported, 120_000 * host.slowness);
    },
  },

  "power-cut": {
    async happen({ host }) {
      // The applications do not sync their uploads, so they would lose the newest on any host.
      await host.run("sync --file-system /srv; sleep 15");
      await host.reboot({ isPowerCut: true });
    },
  },

  "docker-restart": { happen: ({ host }) => host.run("systemctl restart docker") },

  "docker-upgrade": {
    happen: ({ host }) =>
      host.run(`
        for program in dockerd docker-proxy containerd containerd-shim-runc-v2; do
          install /shared/docker/$program "$(command -v $program)"
        done
        systemctl restart containerd docker`),
  },

  // Last, because the containers that an earlier release has started keep its OOM scores until they restart.
  "memory-leak": {
    keepsContainers: true,
    async happen({ host }) {
      assert.match((await host.attempt(memoryLeak)).stderr, /code=killed.*KILL/);
    },
  },
};
