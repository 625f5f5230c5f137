/**
 * Bun FFI bindings for the C library's socket and epoll functions. A negative result means failure, and `errno` then
 * holds the cause until the thread's next call.
 */
import { dlopen, toArrayBuffer } from "bun:ffi";
import { getSystemErrorName } from "node:util";
import { libcNames } from "../../../../env/real/net/libc.ts";

const signature = <const Args extends readonly ("i32" | "ptr" | "u64")[]>(...args: Args) =>
  ({ args, returns: "i32" }) as const;

const symbols = {
  socket: signature("i32", "i32", "i32"),
  setsockopt: signature("i32", "i32", "i32", "ptr", "i32"),
  getsockname: signature("i32", "ptr", "ptr"),
  bind: signature("i32", "ptr", "i32"),
  listen: signature("i32", "i32"),
  accept4: signature("i32", "ptr", "ptr", "i32"),
  connect: signature("i32", "ptr", "i32"),
  recv: signature("i32", "ptr", "u64", "i32"),
  send: signature("i32", "ptr", "u64", "i32"),
  shutdown: signature("i32", "i32"),
  close: signature("i32"),
  epoll_create1: signature("i32"),
  epoll_ctl: signature("i32", "i32", "i32", "ptr"),
  epoll_wait: signature("i32", "ptr", "i32", "i32"),
  eventfd: signature("i32", "i32"),
  eventfd_write: signature("i32", "u64"),
  __errno_location: { args: [], returns: "ptr" },
} as const;

function load() {
  const failures: unknown[] = [];
  for (const name of libcNames)
    try {
      return dlopen(name, symbols).symbols;
    } catch (error) {
      failures.push(error);
    }
  throw new AggregateError(failures, `Cannot load the C library (tried ${libcNames.join(", ")})`);
}

export const libc = load();

const errnoPointer = libc.__errno_location();
if (errnoPointer === null) throw new Error("The C library has no errno");
/** This thread's errno. It is read directly from memory, because another FFI call could change it. */
const errnoCell = new Int32Array(toArrayBuffer(errnoPointer, 0, 4));

export const errno = (): number => errnoCell[0] ?? 0;

/** The error of the call that has just failed. */
export function lastError(action: string): Error {
  const code = getSystemErrorName(-errno());
  return Object.assign(new Error(`Cannot ${action}: ${code}`), { code });
}
