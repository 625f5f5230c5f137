/** The client runs on macOS and Windows, so it may not load the server, or real I/O that needs Linux. */
import { dirname, join } from "node:path";
import { isRealIo } from "./effects.ts";
import type { SourceFile, Violation } from "./source.ts";

const entryPoint = "src/client_main.ts";
const server = /^src\/(server\/(?!version\.ts$)|proxy\/dataplane\/|(node|proxy|store)\/(.+\/)?real\/)/;
const needsLinux =
  /["'`](\/(proc|sys|run)\/[^"'`]*|bun:ffi|dockerode)["'`]|\(\s*"(systemctl|journalctl|nft|iptables|ip|nsenter|mount|btrfs)",/;

/** Files that mention Linux, but do no harm elsewhere. The rule does not follow their imports. */
const harmless = [
  // Only `wherry up` turns the isolation on.
  "src/env/real/fs/isolation/isolate.ts",
  // Without /proc, it finds no IPv6 address, so IPv4 is tried first.
  "src/env/real/net/ipv6_addresses.ts",
];

export function checkClient(files: readonly SourceFile[]): Violation[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const violations: Violation[] = [];
  const reached = new Set([entryPoint]);
  // A Set's iterator also visits what is added meanwhile.
  for (const path of reached) {
    const file = byPath.get(path);
    if (file === undefined || harmless.includes(path)) continue;
    const lines = file.code.split("\n");
    for (const { specifier, line } of file.imports) {
      const target = byPath.get(join(dirname(path), specifier));
      const statement = lines.slice(0, line).findLast((text) => /\b(import|export)\b/.test(text));
      if (target === undefined || /^(import|export) type /.test(statement ?? "")) continue;
      const linux = isRealIo(target.path) && !harmless.includes(target.path) && needsLinux.exec(target.code)?.[0];
      const problem = server.test(target.path) ? "is the server's" : linux && `needs Linux (${linux})`;
      if (!problem) reached.add(target.path);
      else
        violations.push({
          file: path,
          line,
          rule: `the client loads ${target.path}, which ${problem}: inject it from src/main.ts`,
        });
    }
  }
  return violations;
}
