/** A node's directories, with files as Docker and the proxy write them. */
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../../env/real/clock.ts";
import { createLog } from "../../../env/real/log.ts";
import { requestDirectoryOf } from "../../../wherry_api/metrics/request_files.ts";
import type { ContainerOrigin, NodePage, NodeQuery } from "../node_logs.ts";
import { archive } from "./archiver.ts";
import { RealNodeLogs, type RealNodeLogsOptions } from "./node_logs.ts";
import { search } from "./searcher.ts";

export const wholeQuery: NodeQuery = {
  namespace: "shop",
  order: "oldest",
  limit: 5000,
  starts: [],
  sinceUs: 0,
  untilUs: Number.MAX_SAFE_INTEGER,
};

export class TestNode implements Disposable {
  readonly root: string;
  readonly paths: Pick<RealNodeLogsOptions, "directory" | "requestsDirectory">;
  readonly logs: RealNodeLogs;

  constructor(options: Partial<RealNodeLogsOptions> = {}, parent = tmpdir()) {
    this.root = mkdtempSync(join(parent, "wherry-logs-"));
    this.paths = { directory: join(this.root, "logs"), requestsDirectory: join(this.root, "requests") };
    this.logs = new RealNodeLogs({
      ...this.paths,
      maxBytes: 1 << 30,
      executable: process.execPath,
      args: [join(import.meta.dirname, "../../../main.ts"), "log-worker"],
      clock: realClock,
      log: createLog({ level: "warn", format: "text", clock: realClock, write: console.error }),
      ...options,
    });
  }

  async container(id: string, origin: Partial<ContainerOrigin> = {}) {
    const directory = join(this.root, "containers", id);
    const path = join(directory, `${id}-json.log`);
    mkdirSync(directory, { recursive: true });
    const defaults = { namespace: "shop", app: "shop", service: "web", pod: id, container: "web", createdAtMs: 1 };
    await this.logs.add(id, { ...defaults, ...origin }, this.root);
    return {
      path,
      /** `log` is as in Docker's files: the last piece of a line ends with a newline. */
      write(entries: readonly (readonly [atUs: number, log: string, stream?: string])[]) {
        const json = entries.map(([atUs, log, stream = "stdout"]) => {
          const time = `${new Date(atUs / 1000).toISOString().slice(0, -1)}${String(atUs).slice(-3)}`;
          return `${JSON.stringify({ log, stream, time: `${time.replace(/\.?0*$/, "")}Z` })}\n`;
        });
        appendFileSync(path, json.join(""));
      },
      rotate() {
        for (const to of [4, 3, 2, 1]) {
          const from = to === 1 ? path : `${path}.${to - 1}`;
          if (existsSync(from)) renameSync(from, `${path}.${to}`);
        }
      },
      remove: async () => {
        await this.logs.save(id);
        rmSync(directory, { recursive: true });
      },
    };
  }

  writeRequests(name: string, text: string): string {
    const directory = join(this.paths.requestsDirectory, requestDirectoryOf("shop", "shop"));
    mkdirSync(directory, { recursive: true });
    appendFileSync(join(directory, name), text);
    return join(directory, name);
  }

  archive(maxBytes = 1 << 30, nowMs = Date.now()): number {
    return archive({ ...this.paths, nowMs, maxBytes });
  }

  search(query: Partial<NodeQuery> = {}): Promise<NodePage> {
    return search({ ...this.paths, nowMs: Date.now(), query: { ...wholeQuery, ...query } });
  }

  async texts(query: Partial<NodeQuery> = {}): Promise<string[]> {
    return (await this.search(query)).lines.map(({ text }) => text);
  }

  [Symbol.dispose](): void {
    rmSync(this.root, { recursive: true, force: true });
  }
}
