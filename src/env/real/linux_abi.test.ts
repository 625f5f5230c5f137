import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { buildPauseBinary } from "../../node/docker/pause_image.ts";
import { type Architecture, architectureNames, architectures, processArchitecture } from "../architecture.ts";
import { linuxAbis } from "./linux_abi.ts";

const headers = [
  ...["stddef.h", "errno.h", "fcntl.h", "signal.h", "sys/epoll.h", "sys/eventfd.h", "sys/socket.h", "sys/syscall.h"],
  ...["sys/time.h", "sys/wait.h", "netinet/in.h", "netinet/tcp.h", "netpacket/packet.h", "linux/netlink.h"],
];

const includeDirectory = (architecture: Architecture) =>
  architecture === processArchitecture()
    ? "/usr/include"
    : `/usr/${architectureNames[architecture].uname}-linux-gnu/include`;

/**
 * Evaluates each key of `expected` as a C expression against the system headers, and returns the keys whose values
 * differ. No cross-compiler is needed, because integers and pointers have the same sizes and alignments on amd64 and
 * arm64.
 */
function mismatches(architecture: Architecture, expected: Readonly<Record<string, number>>): string[] {
  const source = [
    ...headers.map((header) => `#include <${header}>`),
    ...Object.entries(expected).map(([name, value]) => `_Static_assert((${name}) == ${value}, "${name}");`),
  ];
  const macro = (target: Architecture) => `__${architectureNames[target].uname}__`;
  const gccIncludeDirectory = spawnSync("gcc", ["-print-file-name=include"], { encoding: "utf8" }).stdout.trim();
  const crossCompileFlags = [
    ...["-nostdinc", "-isystem", includeDirectory(architecture), "-isystem", gccIncludeDirectory],
    ...[`-U${macro(processArchitecture())}`, `-D${macro(architecture)}`],
  ];
  const flags = [
    "-fsyntax-only",
    "-D_GNU_SOURCE",
    ...(architecture === processArchitecture() ? [] : crossCompileFlags),
  ];
  const { stderr } = spawnSync("gcc", [...flags, "-xc", "-"], {
    input: source.join("\n"),
    encoding: "utf8",
    env: { ...process.env, LC_ALL: "C" },
  });
  return [...stderr.matchAll(/error: (?:static assertion failed: "(.*)"|(.*))/g)].map(
    ([, name, other]) => name ?? other ?? "",
  );
}

/** Extracts the system call numbers from the machine code of the pause container's executable. */
function systemCallsOf(architecture: Architecture): number[] {
  const code = Buffer.from(buildPauseBinary(architecture)).subarray(120);
  if (architecture === "amd64") {
    // Match `push $N; pop %rax` or `mov $N,%eax`, then an optional `xor %edi,%edi`, then `syscall`.
    const calls = code.toString("hex").matchAll(/(?:6a(..)58|b8(..)000000)(?:31ff)?0f05/g);
    return [...calls].map(([, pushed, moved]) => Number.parseInt(pushed ?? moved ?? "", 16));
  }
  // Match `movz x8,#N` followed by `svc #0`.
  const instructions = Array.from({ length: code.length / 4 }, (_, at) => code.readUInt32LE(at * 4));
  return instructions.flatMap((instruction, at) =>
    instructions[at + 1] === 0xd4000001 ? [(instruction >>> 5) & 0xffff] : [],
  );
}

for (const architecture of architectures) {
  const isToolchainMissing = Bun.which("gcc") === null || !existsSync(join(includeDirectory(architecture), "fcntl.h"));
  describe.skipIf(isToolchainMissing)(`${architecture} (needs gcc and its C headers)`, () => {
    test("every constant and struct layout matches the C headers", () => {
      expect(mismatches(architecture, linuxAbis[architecture])).toEqual([]);
    });

    test("the constants of the other architecture do not match these C headers", () => {
      expect(mismatches(architecture, linuxAbis[architecture === "amd64" ? "arm64" : "amd64"])).toEqual([
        "O_NOFOLLOW",
        "sizeof(struct epoll_event)",
        "offsetof(struct epoll_event, data)",
      ]);
    });

    test("the pause program uses the system call and signal numbers of the headers", () => {
      const calls = systemCallsOf(architecture);
      expect(calls).toHaveLength(4);
      const [mask = 0, wait = 0, exit = 0, reap = 0] = calls;
      const numbers = { SYS_rt_sigprocmask: mask, SYS_rt_sigtimedwait: wait, SYS_exit: exit, SYS_wait4: reap };
      const signals = { "1 << SIGINT - 1 | 1 << SIGTERM - 1 | 1 << SIGCHLD - 1": 0x14002, SIGCHLD: 17 };
      expect(mismatches(architecture, { ...numbers, ...signals, SIG_BLOCK: 0, WNOHANG: 1 })).toEqual([]);
    });
  });
}

test("only linux_abi.ts hard-codes architecture-specific open flags or reads process.arch", () => {
  const source = join(import.meta.dirname, "../..");
  // The flags that differ between the architectures: O_DIRECT, O_LARGEFILE, O_DIRECTORY and O_NOFOLLOW.
  const pattern = /\b0o(?:4|10|20|40)0000\b|\bprocess\.arch\b/;
  const found = readdirSync(source, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts") && !/\.test(_support)?\.ts$/.test(path))
    .filter((path) => /(^|\/)real\/|^proxy\/dataplane\//.test(path))
    .filter((path) => pattern.test(readFileSync(join(source, path), "utf8")));
  expect(found).toEqual(["env/real/linux_abi.ts"]);
});
