/** Identifies the base images that a build has used, so that a moved tag counts as a change. Does no I/O. */
import { createHash } from "node:crypto";

/** Matches an image's digest in a line of BuildKit itself. The output of a step starts with a time instead. */
const digestPattern = /^#\d+ (?!\d+\.\d+ ).*@(sha256:[0-9a-f]{64})/gm;
const maxLineLength = 4096;
const maxDigests = 1000;

/** Whether an `ADD` may name a URL. BuildKit does not report what it has downloaded. */
const mayDownload = (dockerfile: string) =>
  dockerfile.split(/(?<!\\\r?)\n/).some((line) => /^\s*ADD\s/i.test(line) && /:\/\/|git@|\$/.test(line));

export class ResolvedBases {
  readonly #digests = new Set<string>();
  #partialLine = "";

  /** Adds an image that was copied from the node, for which BuildKit reports no digest. */
  add(digest: string): void {
    if (this.#digests.size < maxDigests) this.#digests.add(digest.replace(/.*@/, ""));
  }

  readOutput(bytes: Uint8Array): void {
    const text = this.#partialLine + Buffer.from(bytes).toString("latin1");
    const end = text.lastIndexOf("\n") + 1;
    for (const [, digest = ""] of text.slice(0, end).matchAll(digestPattern)) this.add(digest);
    this.#partialLine = text.slice(end, end + maxLineLength);
  }

  /** Returns undefined if the build may have used something that cannot be identified. */
  digest(dockerfile: string): string | undefined {
    if (mayDownload(dockerfile) || this.#digests.size >= maxDigests) return undefined;
    return createHash("sha256")
      .update([...this.#digests].sort().join())
      .digest("hex")
      .slice(0, 32);
  }
}
