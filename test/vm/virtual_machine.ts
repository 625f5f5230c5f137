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
import { capture, eventually, must } from "../e2e/support/command.ts";
import { type DiskImage, type DiskImageOptions, ensureDiskImage } from "./disk_image.ts";

export interface VirtualMachineOptions extends DiskImageOptions {
  /** Its host name ("boat"). */
  readonly name?: string;
  /** 1024, as a small server has. */
  readonly memoryMb?: number;
  /** Empty disks beside the first, in GB each: /dev/vdb, /dev/vdc and so on. */
  readonly disks?: readonly number[];
  /** A second network card, eth1. Machines with the same `port` see each other by it, and nobody else; its route is the default one. */
  readonly lan?: {
    /** One that no program of this machine uses: freePort(). */
    readonly port: number;
    /** With the length of its prefix: 192.168.77.1/24. */
    readonly address: string;
  };
  /** More for the kernel's command line. */
  readonly kernelParameters?: string;
}

const bootMs = 1_800_000;
/** Hosts that are virtual machines themselves may have a KVM for kernels that are made for it alone: any other hangs there. */
const hasKvm = existsSync("/dev/kvm") && !existsSync("/sys/module/kvm_pvm");
/** Of two emulated processors one may run code that the other has just patched, which ends the kernel now and then. */
const emulated = ["-accel", "tcg,tb-size=512", "-smp", "1"];

/** The emulated arm64 CPU is the Raspberry Pi 5's. "max" is much slower, because of its pointer authentication. */
const boards: Readonly<Record<Architecture, { options: readonly string[]; emulatedCpu: string; console: string }>> = {
  amd64: { options: ["-bios", "qboot.rom"], emulatedCpu: "max", console: "ttyS0" },
  arm64: { options: ["-machine", "virt,gic-version=max"], emulatedCpu: "cortex-a76", console: "ttyAMA0" },
};

export class VirtualMachine {
  readonly #system: DiskImage;
  readonly #options: VirtualMachineOptions;
  /** Its disks, and what it says on its serial line. */
  readonly #directory = mkdtempSync(join(tmpdir(), "wherry-machine-"));
  readonly #port: number;
  #process: ChildProcess | undefined;

  private constructor(system: DiskImage, options: VirtualMachineOptions, port: number) {
    this.#system = system;
    this.#options = options;
    this.#port = port;
  }

  /** A new one, as after the installation of Debian, and running. */
  static async start(options: VirtualMachineOptions): Promise<VirtualMachine> {
    const machine = new VirtualMachine(await ensureDiskImage(options), options, await freePort());
    const image = (...args: string[]) => must("qemu-img", ["create", "-q", "-f", "qcow2", ...args]);
    await image("-b", machine.#system.disk, "-F", "raw", machine.#disk(0));
    for (const [index, size] of (options.disks ?? []).entries()) await image(machine.#disk(index + 1), `${size}G`);
    await machine.boot();
    await machine.#introduce();
    return machine;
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

  /** What tells it from the others of its system. */
  async #introduce(): Promise<void> {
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

  /** Resolves when somebody can sign in. Nothing that it sends leaves this machine. */
  async boot(): Promise<void> {
    const { memoryMb = 1024, disks = [], lan, kernelParameters = "" } = this.#options;
    const { architecture = processArchitecture() } = this.#options;
    const board = boards[architecture];
    const program = `qemu-system-${architectureNames[architecture].machine}`;
    const isNative = hasKvm && architecture === processArchitecture();
    const emulator = [
      ...(isNative ? ["-accel", "kvm", "-smp", "2", "-cpu", "max"] : [...emulated, "-cpu", board.emulatedCpu]),
      ...[...board.options, "-m", String(memoryMb)],
      ...["-nodefaults", "-vga", "none", "-display", "none", "-no-reboot"],
      ...[
        "-kernel",
        this.#system.kernel,
        "-initrd",
        this.#system.initrd,
        "-serial",
        `file:${this.#path("serial.log")}`,
      ],
      ...[
        "-append",
        `root=/dev/vda rw console=${board.console} panic=1 net.ifnames=0 mitigations=off systemd.getty_auto=no ${kernelParameters}`,
      ],
      ...[0, ...disks].flatMap((_, index) => ["-drive", `file=${this.#disk(index)},format=qcow2,if=virtio`]),
      ...["-netdev", `user,id=net,restrict=on,hostfwd=tcp:127.0.0.1:${this.#port}-:22`],
      ...["-device", "virtio-net-pci,netdev=net,romfile="],
    ];
    if (lan !== undefined) {
      const last = [this.#port >> 8, this.#port & 255].map((byte) => byte.toString(16).padStart(2, "0")).join(":");
      emulator.push("-netdev", `socket,id=lan,mcast=230.0.0.1:${lan.port},localaddr=127.0.0.1`);
      emulator.push("-device", `virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:77:${last}`);
    }
    // Ended with this program, however that ends.
    const command = ["--pdeathsig", "KILL", program, ...emulator];
    const child = spawn("setpriv", command, { stdio: ["ignore", "inherit", "inherit"] });
    this.#process = child;
    const signedIn = async () => {
      if (child.exitCode !== null) return "ended";
      return (await capture("ssh", this.#ssh("true"))).code === 0 && "booted";
    };
    if ((await eventually("the machine to boot", signedIn, bootMs)) === "ended") throw new Error(`${program} exited`);
  }

  #ssh(command: string): string[] {
    const options = ["ConnectTimeout=60", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null"];
    const named = options.flatMap((option) => ["-o", option]);
    return ["-q", ...named, "-i", this.#system.key, "-p", String(this.#port), "root@127.0.0.1", command];
  }

  /** Rejects when the command fails; resolves with its standard output. */
  run(command: string, input?: string | Uint8Array): Promise<string> {
    return must("ssh", this.#ssh(command), { timeoutMs: 900_000, ...(input === undefined ? {} : { input }) });
  }

  async put(path: string, content: string | Uint8Array, mode = "644"): Promise<void> {
    await this.run(`cat > ${path} && chmod ${mode} ${path}`, content);
  }

  /** Each line that the command writes, as it comes, until it ends or the power is cut. */
  follow(command: string, line: (text: string) => void): void {
    const child = spawn("ssh", this.#ssh(command), { stdio: ["ignore", "pipe", "ignore"] });
    let rest = "";
    child.stdout.on("data", (chunk: Buffer) => {
      const lines = (rest + chunk.toString()).split("\n");
      rest = lines.pop() ?? "";
      for (const one of lines) line(one);
    });
  }

  /** Reaches a Unix socket of the machine by one of this directory, until the power is cut. */
  async forward(socket: string): Promise<string> {
    const local = this.#path("forwarded.sock");
    rmSync(local, { force: true });
    const forwarding = ["-N", "-L", `${local}:${socket}`, ...this.#ssh("").slice(0, -1)];
    spawn("ssh", forwarding, { stdio: "ignore" });
    await eventually("the socket", () => existsSync(local));
    return local;
  }

  /** As its administrator does it: programs are ended in order, and may ask for time. */
  async reboot(): Promise<void> {
    const gone = this.#process && once(this.#process, "exit");
    await capture("ssh", this.#ssh("systemctl reboot"), { timeoutMs: bootMs });
    await gone;
    await this.boot();
  }

  /** What was not on the disk is lost. */
  async cut(): Promise<void> {
    const machine = this.#process;
    if (machine === undefined || machine.exitCode !== null || machine.signalCode !== null) return;
    const gone = once(machine, "exit");
    machine.kill("SIGKILL");
    await gone;
  }

  /** Ends it, and removes its disks. */
  async remove(): Promise<void> {
    await this.cut();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
