/** A Git server in memory. The default branch is main. */
import { createHash } from "node:crypto";
import { commitInMemory } from "../../apps/sources/git/commit_in_memory.ts";
import type { Commit, FetchedCommit, Git, Remote, RemoteBranch, RemoteRef } from "../../apps/sources/git/git.ts";
import { SourceError } from "../../apps/sources/git/source_error.ts";
import { type Clock, rfc3339, sleep } from "../../env/clock.ts";

type Files = Readonly<Record<string, string>>;

const latencyMs = 20;

export class SimGit implements Git {
  readonly #clock: Clock;
  /** By "URL BRANCH". */
  readonly #heads = new Map<string, { readonly commit: Commit; readonly files: Files }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Adds a commit that replaces the repository's entire contents with `files`. */
  push(url: string, files: Files, branch = "main"): void {
    const parent = this.#heads.get(`${url} ${branch}`)?.commit.id;
    const id = createHash("sha1")
      .update(JSON.stringify([parent, files]))
      .digest("hex");
    const commit = { id, subject: "Update", author: "Ada Skipper", time: rfc3339(this.#clock.now()) };
    this.#heads.set(`${url} ${branch}`, { commit, files });
  }

  remove(url: string, branch = "main"): void {
    this.#heads.delete(`${url} ${branch}`);
  }

  async resolve(remote: Remote, ref: string | undefined): Promise<RemoteRef> {
    const name = ref?.startsWith("refs/heads/") ? ref : "refs/heads/main";
    return { name, commitId: (await this.#head(remote, name)).commit.id };
  }

  async branches(remote: Remote): Promise<RemoteBranch[]> {
    await this.#head(remote, "refs/heads/main");
    return [...this.#heads].flatMap(([key, { commit }]) => {
      const [url, name = ""] = key.split(" ");
      return url === remote.url ? { name, commitId: commit.id, isDefault: name === "main" } : [];
    });
  }

  async fetch<T>(remote: Remote, ref: RemoteRef, _signal: AbortSignal, use: (fetched: FetchedCommit) => Promise<T>) {
    const { commit, files } = await this.#head(remote, ref.name);
    return use(commitInMemory(commit, files));
  }

  async #head({ url }: Remote, ref: string) {
    await sleep(this.#clock, latencyMs);
    const head = this.#heads.get(`${url} ${ref.replace("refs/heads/", "")}`);
    if (head === undefined) throw new SourceError("NotFound", `there is no repository ${url}`);
    return head;
  }
}
