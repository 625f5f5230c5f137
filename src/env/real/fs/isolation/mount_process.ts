/** The process that makes all calls into one file system. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { DiskError, type DiskFile } from "../../../disk.ts";
import { type Call, decode, encode, type Reply } from "./messages.ts";

export interface HelperOptions {
  readonly executable: string;
  readonly args: readonly string[];
  readonly lookupTimeoutMs?: number;
}

/** Lookups must find a thread beside a few slow changes. */
const threads = "8";

export class FileHelper {
  idleMs = 1000;
  readonly #child;
  readonly #mountPoint: string;
  readonly #timeoutMs: number;
  readonly #onEnd: () => void;
  readonly #pending = new Map<number, (reply: Reply) => void>();
  readonly #overdue = new Set<number>();
  readonly #openFiles = new Set<number>();
  #lastId = 0;
  #idleTimer: NodeJS.Timeout | undefined;
  #endReply: Reply | undefined;

  constructor({ executable, args, lookupTimeoutMs = 30_000 }: HelperOptions, mountPoint: string, onEnd: () => void) {
    this.#mountPoint = mountPoint;
    this.#timeoutMs = lookupTimeoutMs;
    this.#onEnd = onEnd;
    const env = { ...process.env, UV_THREADPOOL_SIZE: threads };
    this.#child = spawn(executable, args, { cwd: "/", env, stdio: ["pipe", "pipe", "ignore"] });
    this.#child.on("error", (error) => this.#end(error.message));
    this.#child.on("close", (code, signal) => this.#end(signal ?? `exit code ${code}`));
    this.#child.stdin.on("error", () => undefined);
    createInterface({ input: this.#child.stdout }).on("line", (line) => {
      try {
        const [id, reply] = decode<Reply>(line);
        this.#pending.get(id)?.(reply);
      } catch {
        this.#end("its reply was cut short");
      }
    });
  }

  async call(call: Call, isLookup: boolean): Promise<unknown> {
    if (this.#overdue.size > 0) throw this.#timeoutError();
    const value = await this.#send(call, isLookup);
    return call.method === "open" ? this.#fileOf(Number(value)) : value;
  }

  #timeoutError(): Error {
    const message = `${this.#mountPoint} has not responded for ${this.#timeoutMs / 1000} s: check its disk or share`;
    return Object.assign(new DiskError("reach", this.#mountPoint, "ETIMEDOUT"), { message });
  }

  #send<T>(call: Call, isLookup = false): Promise<T> {
    const id = ++this.#lastId;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const giveUp = () => {
      this.#overdue.add(id);
      reject(this.#timeoutError());
    };
    const timer = isLookup ? setTimeout(giveUp, this.#timeoutMs) : undefined;
    const settle = ({ value, error, isDiskError }: Reply) => {
      clearTimeout(timer);
      this.#pending.delete(id);
      const isWanted = !this.#overdue.delete(id);
      if (call.method === "open" && error === undefined && isWanted) this.#openFiles.add(id);
      if (error === undefined) resolve(value as T);
      else reject(Object.assign(isDiskError ? new DiskError("", "", "") : new Error(), error));
      if (this.#pending.size + this.#openFiles.size === 0)
        this.#idleTimer = setTimeout(() => this.#end("idle"), this.idleMs);
    };
    clearTimeout(this.#idleTimer);
    this.#pending.set(id, settle);
    if (this.#endReply === undefined) this.#child.stdin.write(encode(id, call));
    else settle(this.#endReply);
    return promise;
  }

  #fileOf(target: number): DiskFile {
    const send = <T>(method: keyof DiskFile, ...args: unknown[]) => this.#send<T>({ target, method, args });
    return {
      read: (offset, length) => send("read", offset, length),
      // A view would be serialized with its whole buffer.
      write: (offset, bytes) => send("write", offset, new Uint8Array(bytes)),
      sync: () => send("sync"),
      truncate: (length) => send("truncate", length),
      allocate: (length) => send("allocate", length),
      size: () => send("size"),
      close: async () => (this.#openFiles.delete(target) ? send("close") : undefined),
    };
  }

  #end(cause: string): void {
    if (this.#endReply !== undefined) return;
    const message = `the process that accesses ${this.#mountPoint} has ended (${cause}): try again`;
    this.#endReply = { error: { message, code: "EIO", path: this.#mountPoint }, isDiskError: true };
    this.#onEnd();
    this.#child.kill("SIGKILL");
    for (const settle of this.#pending.values()) settle(this.#endReply);
  }
}
