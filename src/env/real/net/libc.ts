/**
 * Bindings to the C library for features that Bun and Deno lack: packet sockets, raw sockets and extended attributes.
 */
import { readdir } from "node:fs/promises";

/** The C signatures, with byte arrays for pointers. A negative result means failure. */
export interface Libc {
  socket(family: number, type: number, protocol: number): number;
  bind(fd: number, address: Uint8Array, length: number): number;
  setsockopt(fd: number, level: number, name: number, value: Uint8Array, length: number): number;
  sendto(fd: number, bytes: Uint8Array, length: number, flags: number, to: Uint8Array, toLength: number): number;
  recvfrom(
    fd: number,
    bytes: Uint8Array,
    length: number,
    flags: number,
    from: Uint8Array,
    fromLength: Uint8Array,
  ): number;
  if_nametoindex(name: Uint8Array): number;
  close(fd: number): number;
  poll(fds: Uint8Array, count: number, timeoutMs: number): number;
  /** Only for requests without an argument. */
  ioctl(fd: number, request: number): number;
  getxattr(path: Uint8Array, name: Uint8Array, value: Uint8Array, length: number): number;
  setxattr(path: Uint8Array, name: Uint8Array, value: Uint8Array, length: number, flags: number): number;
}

/** Each function's parameter types, one letter per parameter: "p" is a pointer, "n" is a size_t and "i" is an int. */
const signatures: Readonly<Record<keyof Libc, string>> = {
  socket: "iii",
  bind: "ipi",
  setsockopt: "iiipi",
  sendto: "ipnipi",
  recvfrom: "ipnipp",
  if_nametoindex: "p",
  close: "i",
  poll: "pni",
  ioctl: "in",
  getxattr: "pppn",
  setxattr: "pppni",
};
/** The file names of glibc and musl, in the order in which they are tried. */
export const libcNames = ["libc.so.6", "libc.musl-x86_64.so.1", "libc.musl-aarch64.so.1"];

interface DenoFfi {
  dlopen(path: string, symbols: Record<string, { parameters: string[]; result: string }>): { symbols: unknown };
}

let loading: Promise<Libc> | undefined;

/** Loads the library on first use. Throws if none of `libcNames` can be loaded. */
export function loadLibc(): Promise<Libc> {
  loading ??= load();
  return loading;
}

async function load(): Promise<Libc> {
  const failures: unknown[] = [];
  const parameterTypes = (signature: string, typeByLetter: Record<string, string>) =>
    [...signature].map((letter) => typeByLetter[letter] ?? "i32");
  for (const path of libcNames)
    try {
      if ("Deno" in globalThis) {
        // Safe cast: the global exists, but this project does not load Deno's types.
        const { Deno: deno } = globalThis as unknown as { readonly Deno: DenoFfi };
        const symbols = Object.entries(signatures).map(([name, signature]) => [
          name,
          { parameters: parameterTypes(signature, { p: "buffer", n: "usize" }), result: "i32" },
        ]);
        // Safe cast: `signatures` has an entry for each function of Libc.
        return deno.dlopen(path, Object.fromEntries(symbols)).symbols as Libc;
      }
      const { dlopen } = await import("bun:ffi");
      const symbols = Object.entries(signatures).map(([name, signature]) => [
        name,
        { args: parameterTypes(signature, { p: "ptr", n: "u64" }), returns: "i32" },
      ]);
      // Safe cast: `signatures` has an entry for each function of Libc.
      return dlopen(path, Object.fromEntries(symbols)).symbols as unknown as Libc;
    } catch (error) {
      failures.push(error);
    }
  throw new AggregateError(failures, `Cannot load the C library; tried ${libcNames.join(", ")}`);
}

/** Keeps child processes from inheriting the files and sockets that are open now. */
export async function closeAllOnExec(): Promise<void> {
  const libc = await loadLibc();
  for (const fd of (await readdir("/proc/self/fd")).map(Number)) if (fd > 2) libc.ioctl(fd, /* FIOCLEX */ 0x5451);
}
