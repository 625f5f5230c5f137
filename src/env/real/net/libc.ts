/** Bindings to the C library for packet sockets, raw sockets and extended attributes, which neither Bun nor Deno provides. */

/** As C declares them: numbers, and bytes where it wants a pointer. Below 0: it failed. */
export interface Libc {
  socket(family: number, type: number, protocol: number): number;
  setsockopt(fd: number, level: number, name: number, value: Uint8Array, length: number): number;
  sendto(fd: number, bytes: Uint8Array, length: number, flags: number, to: Uint8Array, toLength: number): number;
  recvfrom(fd: number, bytes: Uint8Array, length: number, flags: number, from: Uint8Array, room: Uint8Array): number;
  if_nametoindex(name: Uint8Array): number;
  close(fd: number): number;
  getxattr(path: Uint8Array, name: Uint8Array, value: Uint8Array, length: number): number;
  setxattr(path: Uint8Array, name: Uint8Array, value: Uint8Array, length: number, flags: number): number;
}

/** "p": bytes. "n": as wide as a pointer. "i": an int. */
const signatures: Readonly<Record<keyof Libc, string>> = {
  socket: "iii",
  setsockopt: "iiipi",
  sendto: "ipnipi",
  recvfrom: "ipnipp",
  if_nametoindex: "p",
  close: "i",
  getxattr: "pppn",
  setxattr: "pppni",
};
export const libcNames = ["libc.so.6", "libc.musl-x86_64.so.1", "libc.musl-aarch64.so.1"];

interface DenoFfi {
  dlopen(path: string, symbols: Record<string, { parameters: string[]; result: string }>): { symbols: unknown };
}

let loading: Promise<Libc> | undefined;

/** Loaded when it is first asked for, and once. Rejects where there is none that we know. */
export function loadLibc(): Promise<Libc> {
  loading ??= load();
  return loading;
}

async function load(): Promise<Libc> {
  const failures: unknown[] = [];
  const types = (signature: string, names: Record<string, string>) => [...signature].map((one) => names[one] ?? "i32");
  for (const path of libcNames)
    try {
      if ("Deno" in globalThis) {
        // Sound: this is Deno, whose types this project does not load.
        const { Deno: deno } = globalThis as unknown as { readonly Deno: DenoFfi };
        const symbols = Object.entries(signatures).map(([name, signature]) => [
          name,
          { parameters: types(signature, { p: "buffer", n: "usize" }), result: "i32" },
        ]);
        // Sound: the library's functions by their names, as asked for.
        return deno.dlopen(path, Object.fromEntries(symbols)).symbols as Libc;
      }
      const { dlopen } = await import("bun:ffi");
      const symbols = Object.entries(signatures).map(([name, signature]) => [
        name,
        { args: types(signature, { p: "ptr", n: "u64" }), returns: "i32" },
      ]);
      // Sound for the same reason.
      return dlopen(path, Object.fromEntries(symbols)).symbols as unknown as Libc;
    } catch (error) {
      failures.push(error);
    }
  throw new AggregateError(failures, `Cannot load the C library; tried ${libcNames.join(", ")}`);
}
