/** What the events need from a host, and the two hosts: a container and a VM. */
import assert from "node:assert/strict";
import type { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { VirtualMachine } from "../../vm/virtual_machine.ts";

export interface Host extends Pick<SystemdHost, "run" | "attempt" | "reboot" | "destroy"> {
  /** Time limits, and the pauses between requests, are this many times longer. */
  readonly slowness: number;
  readonly hasOwnClock: boolean;
  /** Replaces the host's address in 192.0.2.0/24. It survives a reboot. */
  setAddress(address: string): Promise<unknown>;
}

export const quoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;

export function containerHost(container: SystemdHost): Host {
  return {
    slowness: 1,
    hasOwnClock: false,
    run: (script, input) => container.run(script, input),
    attempt: (script, options) => container.attempt(script, options),
    reboot: (options) => container.reboot(options),
    destroy: () => container.destroy(),
    setAddress: (address) =>
      container.run(`
        ip address flush dev uplink0
        ip address add ${address}/24 dev uplink0
        ip route replace default via 192.0.2.1`),
  };
}

interface VmHostOptions {
  readonly name: string;
  readonly memoryMb: number;
  readonly network: TestNetwork;
  /** A raw image with a file system. */
  readonly disk: string;
  /** By mount point: the directory on `disk`. */
  readonly mounts: Readonly<Record<string, string>>;
}

/** Boots Debian 13 with cgroups v2. It has no address yet. */
export async function startVmHost({ name, memoryMb, network, disk, mounts }: VmHostOptions): Promise<Host> {
  const tap = { namespace: network.name, device: "tap0" };
  await network.inside("ip", "link", "set", "lo", "up");
  await network.inside("ip", "tuntap", "add", tap.device, "mode", "tap");
  await network.inside("ip", "link", "set", tap.device, "master", "wharf0", "up");
  const system = { release: "trixie", packages: ["docker-buildx"] };
  const vm = await VirtualMachine.start({ ...system, name, memoryMb, tap, disks: [disk] });
  const inBash = (script: string) => `bash -ec ${quoted(script)}`;
  const host: Host = {
    slowness: 30,
    hasOwnClock: true,
    run: (script, input) => vm.run(inBash(script), input),
    attempt: (script, options) => vm.attempt(inBash(script), options),
    reboot: ({ isPowerCut = false } = {}) => (isPowerCut ? vm.cutPower().then(() => vm.boot()) : vm.reboot()),
    destroy: () => vm.remove(),
    setAddress: (address) =>
      vm.run(
        "ifdown eth1; cat >/etc/network/interfaces.d/lan && ifup eth1",
        `auto eth1\niface eth1 inet static\n  address ${address}/24\n  gateway 192.0.2.1\n`,
      ),
  };
  const binds = Object.entries(mounts).map(([target, source]) => `/mnt/${source} ${target} none bind\n`);
  try {
    const cgroups = await host.run(
      `
      systemctl stop docker.socket docker
      cat >>/etc/fstab
      mkdir -p ${Object.keys(mounts).join(" ")}
      mount --all
      systemctl daemon-reload
      systemctl start docker
      docker info --format '{{.CgroupDriver}} {{.CgroupVersion}}'`,
      `/dev/vdb /mnt ext4 noinit_itable\n${binds.join("")}`,
    );
    assert.equal(cgroups, "systemd 2\n");
    return host;
  } catch (error) {
    await vm.remove();
    throw error;
  }
}
