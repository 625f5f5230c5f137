/**
 * A QEMU virtual machine with Debian, systemd, cgroups v2 and Docker, whose power can be cut. Without KVM it is several
 * times slower than the host. It exits with the process that started it.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Architecture, architectureNames, processArchitecture } from "../../src/env/architecture.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { type CommandOptions, type CommandResult, capture, eventually, must } from "../e2e/support/command.ts";
import { type DiskImage, type DiskImageOptions, ensureDiskImage } from "./disk_image.ts";

export interface VirtualMachineOptions extends DiskImageOptions {
  /** The host name (default: "boat"). */
  readonly name?: string;
  /** Default: 1024, like a small server. */
  readonly memoryMb?: number;
  /** Additional disks, from /dev/vdb on: the size in GB of an empty one, or a raw image, which stays unchanged. */
  readonly disks?: readonly (number | string)[];
  /** Adds a second interface, eth1, which has the default route. It connects only the VMs with the same `port`. */
  readonly lan?: {
    /** An unused port on the host, from `freePort()`. */
    readonly port: number;
    /** In CIDR notation, such as 192.168.77.1/24. */
    readonly address: string;
  };
  /** Instead of `lan`: connects eth1, without an address, to a tap device in a network namespace. */
  readonly tap?: { readonly namespace: string; readonly device: string };
  /** Maps TCP ports of the VM to unused ports on the host's loopback interface, from `freePort()`. */
  readonly forwardedPorts?: ReadonlyMap<number, number>;
  /** Additional parameters for the kernel's command line. */
  readonly kernelParameters?: string;
}

const bootTimeoutMs = 1_800_000;
/**
 * A host that is itself a VM may have PVM, a KVM variant that needs special guest kernels. Other kernels hang on it.
 */
const hasKvm = existsSync("/dev/kvm") && !existsSync("/sys/module/kvm_pvm");
/** Emulate only one CPU. With two, one may run code that the other has just patched, which can crash the kernel. */
const emulated = ["-accel", "tcg,tb-size=512", "-smp", "1"];

/**
 * The emulated arm64 CPU is the Raspberry Pi 5's. "max" is much slower, because of its pointer authentication. The
 * amd64 CPU lacks ERMS, with which memory would be copied a byte at a time, and five-level paging.
 */
const boards: Readonly<Record<Architecture, { options: readonly string[]; emulatedCpu: string; console: string }>> = {
  amd64: { options: ["-bios", "qboot.rom"], emulatedCpu: "max,erms=off,la57=off", console: "ttyS0" },
  arm64: { options: ["-machine", "virt,gic-version=max"], emulatedCpu: "cortex-a76", console: "ttyAMA0" },
};

export class VirtualMachine {
  readonly #image: DiskImage;
  readonly #options: VirtualMachineOptions;
  /** Holds the VM's disks and its serial console log. */
  readonly #directory = mkdtempSync(join(tmpdir(), "wherry-machine-"));
  readonly #port: number;
  #process: ChildProcess | undefined;

  private constructor(diskImage: DiskImage, options: VirtualMachineOptions, port: number) {
    this.#image = diskImage;
    this.#options = options;
    this.#port = port;
  }

  /** Creates a VM from a fresh Debian image, and boots it. */
  static async start(options: VirtualMachineOptions): Promise<VirtualMachine> {
    const vm = new VirtualMachine(await ensureDiskImage(options), options, await freePort());
    const image = (...args: string[]) => must("qemu-img", ["create", "-q", "-f", "qcow2", ...args]);
    await image("-b", vm.#image.disk, "-F", "raw", vm.#disk(0));
    for (const [index, disk] of (options.disks ?? []).entries()) {
      const path = vm.#disk(index + 1);
      await (typeof disk === "number" ? image(path, `${disk}G`) : image("-b", disk, "-F", "raw", path));
    }
    await vm.boot();
    await vm.#configureIdentity();
    return vm;
  }

  /** False after a reset, because QEMU exits instead of rebooting. */
  get isRunning(): boolean {
    return this.#process?.exitCode === null && this.#process.signalCode === null;
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }

  #disk(index: number): string {
    return this.#path(`disk-${index}.qcow2`);
  }

  /** Sets the host name and the LAN address, which differ between VMs of the same image. */
  async #configureIdentity(): Promise<void> {
    const { name = "boat", lan } = this.#options;
    await this.put("/etc/hostname", `${name}\n`);
    await this.put("/etc/hosts", `127.0.0.1 localhost\n127.0.1.1 ${name}\n`);
    await this.run("hostname -F /etc/hostname");
    if (lan !== undefined) {
      const up = "up ip route add default dev eth1";
      await this.put(
        "/etc/network/interfaces.d/lan",
        `auto eth1\niface eth1 inet static\n  address ${lan.address}\n  ${up}\n`,
      );
      await this.run("ifup eth1");
    }
    await this.run("sync");
  }

  /** Resolves when SSH login works. The VM's traffic cannot leave the host. */
  async boot(): Promise<void> {
    const { memoryMb = 1024, disks = [], lan, tap, kernelParameters = "" } = this.#options;
    const { architecture = processArchitecture() } = this.#options;
    const ports = [[22, this.#port], ...(this.#options.forwardedPorts ?? [])];
    const forwarding = ports.map(([inside, outside]) => `hostfwd=tcp:127.0.0.1:${outside}-:${inside}`);
    const board = boards[architecture];
    const program = `qemu-system-${architectureNames[architecture].uname}`;
    const isNative = hasKvm && architecture === processArchitecture();
    const emulator = [
      ...(isNative ? ["-accel", "kvm", "-smp", "2", "-cpu", "max"] : [...emulated, "-cpu", board.emulatedCpu]),
      ...[...board.options, "-m", String(memoryMb)],
      ...["-nodefaults", "-vga", "none", "-display", "none", "-no-reboot"],
      ...["-kernel", this.#image.kernel, "-initrd", this.#image.initrd, "-serial", `file:${this.#path("serial.log")}`],
      ...[
        "-append",
        `root=/dev/vda rw console=${board.console} panic=1 net.ifnames=0 mitigations=off systemd.getty_auto=no ${kernelParameters}`,
      ],
      ...[0, ...disks].flatMap((_, index) => ["-drive", `file=${this.#disk(index)},format=qcow2,if=virtio`]),
      ...["-netdev", `user,id=net,restrict=on,${forwarding.join(",")}`],
      ...["-device", "virtio-net-pci,netdev=net,romfile="],
    ];
    if (lan !== undefined) {
      const macSuffix = [this.#port >> 8, this.#port & 255].map((byte) => byte.toString(16).padStart(2, "0")).join(":");
      emulator.push("-netdev", `socket,id=lan,mcast=230.0.0.1:${lan.port},localaddr=127.0.0.1`);
      emulator.push("-device", `virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:77:${macSuffix}`);
    }
    if (tap !== undefined) {
      emulator.push("-netdev", `tap,id=lan,ifname=${tap.device},script=no,downscript=no`);
      emulator.push("-device", "virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:77:00:01");
    }
    // Kill QEMU when this process exits for any reason.
    const command = ["--pdeathsig", "KILL", program, ...emulator];
    const child = spawn(...this.#inNamespace("setpriv", command), { stdio: ["ignore", "inherit", "inherit"] });
    this.#process = child;
    const bootState = async () => {
      if (child.exitCode !== null) return "exited";
      return (await capture(...this.#ssh("true"))).code === 0 && "booted";
    };
    if ((await eventually("the VM to boot", bootState, bootTimeoutMs)) === "exited")
      throw new Error(`${program} exited`);
  }

  /** QEMU runs in the namespace of its tap device, so the SSH port is there too. */
  #inNamespace(program: string, args: readonly string[]): [string, readonly string[]] {
    const { tap } = this.#options;
    if (tap === undefined) return [program, args];
    return ["nsenter", [`--net=/var/run/netns/${tap.namespace}`, program, ...args]];
  }

  #ssh(...args: string[]): [string, readonly string[]] {
    const options = ["ConnectTimeout=60", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null"];
    const flags = options.flatMap((option) => ["-o", option]);
    const login = ["-i", this.#image.key, "-p", String(this.#port), "root@127.0.0.1"];
    return this.#inNamespace("ssh", ["-q", ...flags, ...login, ...args]);
  }

  attempt(command: string, options: Pick<CommandOptions, "timeoutMs"> = {}): Promise<CommandResult> {
    return capture(...this.#ssh(command), { timeoutMs: 900_000, ...options });
  }

  /** Runs a command over SSH, and resolves to its standard output. Rejects if the command fails. */
  run(command: string, input?: string | Uint8Array): Promise<string> {
    return must(...this.#ssh(command), { timeoutMs: 900_000, ...(input === undefined ? {} : { input }) });
  }

  async put(path: string, content: string | Uint8Array, mode = "644"): Promise<void> {
    await this.run(`cat > ${path} && chmod ${mode} ${path}`, content);
  }

  /** Calls `onLine` for each line of the command's output, until the command exits or the power is cut. */
  follow(command: string, onLine: (text: string) => void): void {
    const child = spawn(...this.#ssh(command), { stdio: ["ignore", "pipe", "ignore"] });
    let rest = "";
    child.stdout.on("data", (chunk: Buffer) => {
      const lines = (rest + chunk.toString()).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) onLine(line);
    });
  }

  /**
   * Forwards a Unix socket of the VM to a local path, which it returns. The forwarding lasts until the power is cut.
   */
  async forward(socket: string): Promise<string> {
    const local = this.#path("forwarded.sock");
    rmSync(local, { force: true });
    spawn(...this.#ssh("-N", "-L", `${local}:${socket}`), { stdio: "ignore" });
    await eventually("the socket", () => existsSync(local));
    return local;
  }

  /** Reboots cleanly with systemctl, so services stop in order and can delay the shutdown. */
  async reboot(): Promise<void> {
    const exited = this.#process && once(this.#process, "exit");
    await capture(...this.#ssh("systemctl reboot"), { timeoutMs: bootTimeoutMs });
    await exited;
    await this.boot();
  }

  /** Kills QEMU, so data that the VM has not written to disk is lost. */
  async cutPower(): Promise<void> {
    const qemu = this.#process;
    if (qemu === undefined || qemu.exitCode !== null || qemu.signalCode !== null) return;
    const exited = once(qemu, "exit");
    qemu.kill("SIGKILL");
    await exited;
  }

  /** Stops the VM and removes its disks. */
  async remove(): Promise<void> {
    await this.cutPower();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
