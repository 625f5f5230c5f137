/** A Git server in memory. Each repository has one branch. */
import { createHash } from "node:crypto";
import { commitInMemory } from "../../additions/sources/git/commit_in_memory.ts";
import type { Commit, FetchedCommit, Git, Remote, RemoteRef } from "../../additions/sources/git/git.ts";
import { SourceError } from "../../additions/sources/source_error.ts";
import { type Clock, rfc3339, sleep } from "../../env/clock.ts";

type Files = Readonly<Record<string, string>>;

const latencyMs = 20;

export class SimGit implements Git {
  readonly #clock: Clock;
  readonly #heads = new Map<string, { readonly commit: Commit; readonly files: Files }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Adds a commit that replaces the repository's entire contents with `files`. */
  push(url: string, files: Files): void {
    const parent = this.#heads.get(url)?.commit.id;
    const id = createHash("sha1")
      .update(JSON.stringify([parent, files]))
      .digest("hex");
    const commit = { id, subject: "Update", author: "Ada Skipper", time: rfc3339(this.#clock.now()) };
    this.#heads.set(url, { commit, files });
  }

  remove(url: string): void {
    this.#heads.delete(url);
  }

  async resolve(remote: Remote): Promise<RemoteRef> {
    return { name: "refs/heads/main", commitId: (await this.#head(remote)).commit.id };
  }

  async fetch<T>(remote: Remote, _ref: RemoteRef, _signal: AbortSignal, use: (fetched: FetchedCommit) => Promise<T>) {
    const { commit, files } = await this.#head(remote);
    return use(commitInMemory(commit, files));
  }

  async #head({ url }: Remote) {
    await sleep(this.#clock, latencyMs);
    const head = this.#heads.get(url);
    if (head === undefined) throw new SourceError("NotFound", `there is no repository ${url}`);
    return head;
  }
}
