/**
 * PostgreSQL with the scripts of continuous backups, in any container that mounts /pgdata. All of its data is one file,
 * so it is copied and replaced like real data. Every directory has the same identity, which is the hardest case.
 */
import type { ReplayContainers } from "../../data/volumes/wal/replay/replay.ts";
import { feederCommand, flushCommand, removeBufferCommand } from "../../data/volumes/wal/scripts.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import type { ContainerConfig, LogChunk, RuntimeStream } from "../../node/container/runtime.ts";
import type { SimPodFiles } from "./host.ts";

export const postgresMountPath = "/pgdata";

interface Commit {
  readonly atMs: number;
  readonly row?: string;
}

interface Data {
  commits: Commit[];
  /** The number of the open segment. */
  segment: number;
  buffer?:
    | { head: string; isInstalled: boolean; isDropped: boolean; segments: { file: string; text: string }[] }
    | undefined;
}

interface Io {
  print(text: string, stream?: LogChunk["stream"]): void;
  /** The next write to standard input. Undefined once it is closed. */
  read(): Promise<string | undefined>;
}

const nameOf = (segment: number) => `00000001${segment.toString(16).toUpperCase().padStart(16, "0")}`;

export class SimPostgres {
  /** The buffer drops segments beyond this number. */
  maxBuffered = 100;
  /** An injected fault: the feeder answers every command with this text, or not at all if it is empty. */
  feederFault: string | undefined;
  readonly #files: SimPodFiles;
  readonly #clock: Clock;

  constructor(files: SimPodFiles, clock: Clock) {
    this.#files = files;
    this.#clock = clock;
  }

  directoryOf({ mounts }: ContainerConfig): string | undefined {
    const path = mounts.find(({ containerPath }) => containerPath === postgresMountPath)?.hostPath;
    return path && (this.#files.subPaths.get(path) ?? path);
  }

  read(directory: string): Data {
    return JSON.parse(this.#files.text(`${directory}/state`) ?? '{"commits":[],"segment":1}');
  }

  change<T>(directory: string, work: (data: Data) => T): T {
    const data = this.read(directory);
    const result = work(data);
    void this.#files.writeFile(`${directory}/state`, Buffer.from(JSON.stringify(data)), 0o600);
    return result;
  }

  commit(directory: string, row?: string): void {
    this.change(directory, ({ commits }) => commits.push({ atMs: this.#clock.now(), ...(row && { row }) }));
  }

  /** A segment has its whole history, so that a replay notices one from another. */
  closeSegment(directory: string): string {
    return this.change(directory, (data) => {
      const { buffer, commits } = data;
      const name = nameOf(data.segment++);
      const file = `${name}-${Math.floor(this.#clock.now() / 1000)}`;
      if (buffer?.isInstalled && buffer.segments.length >= this.maxBuffered) buffer.isDropped = true;
      if (buffer?.isInstalled && !buffer.isDropped) buffer.segments.push({ file, text: JSON.stringify(commits) });
      return name;
    });
  }

  /** Undefined for any other command. */
  exec(config: ContainerConfig, command: readonly string[], isRunning: () => boolean): RuntimeStream | undefined {
    const directory = this.directoryOf(config);
    if (directory === undefined) return undefined;
    if (command[2] === feederCommand[2]) return streamOf((io) => this.#feed(directory, io, isRunning));
    if (command[2] === flushCommand[2]) return streamOf((io) => this.#flush(directory, io, Number(command[4] ?? 120)));
    if (command[2] !== removeBufferCommand[2]) return undefined;
    return streamOf(async () => void this.change(directory, (data) => Object.assign(data, { buffer: undefined })));
  }

  async #feed(directory: string, io: Io, isRunning: () => boolean): Promise<void> {
    const buffer = () => this.read(directory).buffer;
    const changeBuffer = (changes: Partial<Data["buffer"]>) =>
      this.change(directory, (data) => void Object.assign(data.buffer ?? {}, changes));
    io.print(`1-1\n${postgresMountPath}\napp\n${buffer()?.head ?? ""}\n`);
    let seen: number | undefined;
    for (let line = await io.read(); line !== undefined && isRunning(); line = await io.read()) {
      const [command, a = "", b] = line.trim().split(" ");
      let answer = "\n";
      if (command === "reset") {
        const empty = { head: a, isInstalled: false, isDropped: false, segments: [] };
        this.change(directory, (data) => Object.assign(data, { buffer: empty }));
      } else if (command === "install") changeBuffer({ isInstalled: true });
      else if (command === "stored")
        changeBuffer({ ...(b && { head: b }), segments: buffer()?.segments.filter(({ file }) => file !== a) ?? [] });
      else if (command === "changed") answer = seen === this.read(directory).commits.length ? "no\n" : "yes\n";
      else if (command === "read") {
        if (seen === undefined) this.commit(directory);
        if (seen !== this.read(directory).commits.length) answer = `${this.closeSegment(directory)}\n`;
        seen = this.read(directory).commits.length;
      } else if (command === "next") {
        for (let waited = 0; waited < Number(a) && !buffer()?.segments.length && !buffer()?.isDropped; waited++)
          await sleep(this.#clock, 1000);
        const [oldest] = buffer()?.segments ?? [];
        if (oldest !== undefined) answer = `${oldest.file} ${oldest.text.length}\n${oldest.text}`;
        else if (buffer()?.isDropped) answer = "dropped\n";
      }
      if (isRunning()) io.print(this.feederFault ?? answer);
      else return;
    }
  }

  async #flush(directory: string, io: Io, limitS: number): Promise<void> {
    const head = () => this.read(directory).buffer?.head.split(":") ?? [];
    const [series] = head();
    if (series === undefined) return;
    this.commit(directory);
    const closed = this.closeSegment(directory);
    for (let waited = 0; waited < limitS && head()[0] === series; waited++) {
      if ((head()[2] ?? "") >= closed) return io.print(`${series}\n`);
      await sleep(this.#clock, 1000);
    }
    io.print("the log was not stored\n", "stderr");
  }

  readonly replayContainers: ReplayContainers = {
    run: ({ directory, command }, work) => work(streamOf((io) => this.#replay(directory, command, io))),
  };

  async #replay(directory: string, command: readonly string[], io: Io): Promise<void> {
    const target = command.find((word) => word.startsWith("recovery_target_time="))?.split("=")[1];
    const atMs = target === undefined ? Infinity : Date.parse(target.replace(" ", "T").replace("+00", "Z"));
    let { commits, segment } = this.read(directory);
    if (commits.some((one) => one.atMs > atMs)) return io.print("FATAL:  the target is inside the base\n", "stderr");
    for (; commits.every((one) => one.atMs <= atMs); segment++) {
      io.print(`need ${nameOf(segment)}\n`);
      if ((await io.read()) === "none\n") break;
      const text = (await io.read()) ?? "";
      if (!text.startsWith(JSON.stringify(commits).slice(0, -1))) return io.print("PANIC:  two histories\n", "stderr");
      commits = JSON.parse(text);
    }
    const kept = commits.filter((one) => one.atMs <= atMs);
    const lastCommit = new Date(kept.at(-1)?.atMs ?? 0).toISOString().replace("T", " ").replace("Z", "+00");
    io.print(`LOG:  last completed transaction was at log time ${lastCommit}\n`, "stderr");
    if (kept.length < commits.length) io.print("LOG:  recovery stopping before commit of transaction 7\n", "stderr");
    else if (target !== undefined)
      return io.print("FATAL:  recovery ended before configured recovery target was reached\n", "stderr");
    this.change(directory, (data) => Object.assign(data, { commits: kept, segment, buffer: undefined }));
    io.print("promoted\n");
  }
}

class Queue<T> {
  readonly #items: T[] = [];
  #isEnded = false;
  #wake = () => {};

  put(item: T): void {
    this.#items.push(item);
    this.#wake();
  }

  end(): void {
    this.#isEnded = true;
    this.#wake();
  }

  async take(): Promise<T | undefined> {
    if (this.#items.length === 0 && !this.#isEnded)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    return this.#items.shift();
  }
}

function streamOf(program: (io: Io) => Promise<void>): RuntimeStream {
  const input = new Queue<string>();
  const output = new Queue<LogChunk>();
  const print: Io["print"] = (text, stream = "stdout") => output.put({ stream, bytes: Buffer.from(text) });
  const exitCode = program({ print, read: () => input.take() }).then(() => {
    output.end();
    return 0;
  });
  return {
    output: (async function* () {
      for (let chunk = await output.take(); chunk !== undefined; chunk = await output.take()) yield chunk;
    })(),
    writeStdin: async (bytes) => input.put(Buffer.from(bytes).toString()),
    endStdin: () => input.end(),
    close: () => input.end(),
    resize: async () => undefined,
    exitCode,
  };
}
