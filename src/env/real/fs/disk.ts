import * as fs from "node:fs";
import { dirname } from "node:path";
import { type Disk, DiskError, type DiskFile } from "../../disk.ts";
import { isolate } from "./isolation/isolate.ts";
import { trySyncTogether } from "./sync_path.ts";

/**
 * Writes up to this size run on the main thread. They only copy to the page cache, which takes a few microseconds,
 * whereas a call through the thread pool takes about 100 microseconds. Operations that wait for the device (fdatasync,
 * large writes) always use the thread pool.
 */
const maxSynchronousWriteBytes = 64 * 1024;
/**
 * The chunk of zeros that `allocate` writes. It is kept small, because large writes make the page cache use large
 * folios (groups of pages). Changing one byte later would then mark a whole large folio as dirty.
 */
const zeros = new Uint8Array(32 * 1024);

function toDiskError(action: string, path: string, error: unknown): DiskError {
  const code = error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : "EUNKNOWN";
  return new DiskError(action, path, code, error);
}

/** Wraps a node:fs call in a promise that rejects with a DiskError. */
function callFs<T>(
  action: string,
  path: string,
  start: (done: (error: Error | null | undefined, value?: T) => void) => void,
) {
  return new Promise<T | undefined>((resolve, reject) => {
    start((error, value) => (error ? reject(toDiskError(action, path, error)) : resolve(value)));
  });
}

class RealFile implements DiskFile {
  readonly #path: string;
  readonly #fd: number;
  #syncFailed = false;

  constructor(path: string, fd: number) {
    this.#path = path;
    this.#fd = fd;
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    let filled = 0;
    while (filled < length) {
      const byteCount =
        (await callFs<number>("read", this.#path, (done) =>
          fs.read(this.#fd, bytes, filled, length - filled, offset + filled, done),
        )) ?? 0;
      if (byteCount === 0) break;
      filled += byteCount;
    }
    return filled === length ? bytes : bytes.slice(0, filled);
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    let written = 0;
    while (written < bytes.length) {
      const from = written;
      if (bytes.length - written <= maxSynchronousWriteBytes) {
        try {
          written += fs.writeSync(this.#fd, bytes, from, bytes.length - from, offset + from);
        } catch (error) {
          throw toDiskError("write", this.#path, error);
        }
      } else {
        const byteCount = await callFs<number>("write", this.#path, (done) =>
          fs.write(this.#fd, bytes, from, bytes.length - from, offset + from, done),
        );
        written += byteCount ?? 0;
      }
    }
  }

  async sync(): Promise<void> {
    // Linux marks the pages clean when fsync fails, so a second call would report success for lost data.
    if (this.#syncFailed) throw new DiskError("sync", this.#path, "EIO", new Error("an earlier sync has failed"));
    try {
      await callFs<void>("sync", this.#path, (done) => fs.fdatasync(this.#fd, done));
    } catch (error) {
      this.#syncFailed = true;
      throw error;
    }
  }

  async truncate(length: number): Promise<void> {
    await callFs<void>("truncate", this.#path, (done) => fs.ftruncate(this.#fd, length, done));
  }

  /**
   * Preallocates by writing zeros, because node:fs has no fallocate. This also makes later writes cheaper. The first
   * write to a block that fallocate reserved must update file system metadata, but overwriting zeros does not.
   */
  async allocate(length: number): Promise<void> {
    const originalSize = await this.size();
    try {
      for (let at = originalSize; at < length; at += zeros.length)
        await callFs<number>("allocate", this.#path, (done) =>
          fs.write(this.#fd, zeros, 0, Math.min(zeros.length, length - at), at, (error, written) => {
            if (error || written === Math.min(zeros.length, length - at)) return done(error, written);
            done(Object.assign(new Error(`only ${written} bytes were written`), { code: "ENOSPC" }));
          }),
        );
    } catch (error) {
      await this.truncate(originalSize).catch(() => undefined);
      throw error;
    }
  }

  async size(): Promise<number> {
    const stats = await callFs<fs.Stats>("stat", this.#path, (done) => fs.fstat(this.#fd, done));
    return stats?.size ?? 0;
  }

  async close(): Promise<void> {
    await callFs<void>("close", this.#path, (done) => fs.close(this.#fd, done));
  }
}

async function openFile(path: string, flags: number, mode: number): Promise<RealFile> {
  const fd = await callFs<number>("open", path, (done) => fs.open(path, flags, mode, done));
  if (fd === undefined) throw new DiskError("open", path, "EUNKNOWN");
  return new RealFile(path, fd);
}

const disk: Required<Disk> = {
  open: (path, options) => {
    const { O_RDONLY, O_NONBLOCK, O_RDWR, O_CREAT, O_EXCL } = fs.constants;
    // Without O_NONBLOCK, opening a FIFO would wait for a writer.
    if (options?.readOnly) return openFile(path, O_RDONLY | O_NONBLOCK, 0);
    const create = options?.create ?? false;
    return openFile(path, O_RDWR | (create === false ? 0 : O_CREAT) | (create === "new" ? O_EXCL : 0), 0o600);
  },

  readFile: async (path) => {
    const bytes = await callFs<Buffer>("read", path, (done) => fs.readFile(path, done));
    if (bytes === undefined) throw new DiskError("read", path, "EUNKNOWN");
    return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  },

  writeFileAtomic: async (path, bytes, options) => {
    const temporary = `${path}.tmp`;
    const mode = options?.mode ?? 0o600;
    const { O_RDWR, O_CREAT, O_TRUNC } = fs.constants;
    const file = await openFile(temporary, O_RDWR | O_CREAT | O_TRUNC, 0o600);
    try {
      await file.write(0, bytes);
      await file.sync();
    } finally {
      await file.close();
    }
    // Set the mode explicitly, because the mode passed to open() is masked by the umask, and is ignored if the
    // temporary file already exists.
    await callFs<void>("chmod", temporary, (done) => fs.chmod(temporary, mode, done));
    await disk.rename(temporary, path);
    await disk.syncDirectory(dirname(path));
  },

  list: async (directory) => {
    const names = await callFs<string[]>("list", directory, (done) => fs.readdir(directory, done));
    return (names ?? []).sort();
  },

  makeDirectory: async (path) => {
    await callFs<string>("create directory", path, (done) =>
      fs.mkdir(path, { recursive: true, mode: 0o700 }, (error) => done(error)),
    );
  },

  rename: async (from, to) => {
    // On Windows, a rename fails while another program, such as a virus scanner, has one of the files open.
    for (let retries = process.platform === "win32" ? 30 : 0; ; retries--)
      try {
        return await callFs<void>("rename", from, (done) => fs.rename(from, to, done));
      } catch (error) {
        if (retries === 0 || !(error instanceof DiskError && /^(EPERM|EACCES|EBUSY)$/.test(error.code))) throw error;
        await new Promise((resolve) => setTimeout(resolve, 100));
      }
  },

  remove: async (path) => {
    try {
      await callFs<void>("remove", path, (done) => fs.unlink(path, done));
    } catch (error) {
      if (!(error instanceof DiskError && error.code === "ENOENT")) throw error;
    }
  },

  syncDirectory: async (path) => {
    // Windows cannot sync a directory.
    if (process.platform === "win32") return;
    const fd = await callFs<number>("open directory", path, (done) => fs.open(path, fs.constants.O_RDONLY, done));
    if (fd === undefined) throw new DiskError("open directory", path, "EUNKNOWN");
    try {
      await callFs<void>("sync directory", path, (done) => fs.fsync(fd, done));
    } finally {
      await callFs<void>("close directory", path, (done) => fs.close(fd, done));
    }
  },

  trySyncTogether,

  exists: async (path) => {
    try {
      await callFs<fs.Stats>("stat", path, (done) => fs.stat(path, done));
      return true;
    } catch (error) {
      if (error instanceof DiskError && (error.code === "ENOENT" || error.code === "ENOTDIR")) return false;
      throw error;
    }
  },
};

/** The host's disk, through node:fs (Bun and Deno). */
export const realDisk = isolate("disk", disk, { lookups: ["open", "readFile", "list", "exists"] });
