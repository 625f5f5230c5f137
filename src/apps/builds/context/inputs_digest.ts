/**
 * The digest of a build's inputs. A node computes it from the upload, and a client from its files, so it depends
 * neither on the order of the files nor on their modification times.
 */
import { createHash, type Hash } from "node:crypto";
import { canonicalJson } from "../../../lib/json/fields.ts";
import type { TarHeader } from "../../../lib/tar.ts";
import type { BuildSpec } from "../protocol.ts";

/** Hashes a file's content as Git does, so that the files of a commit need not be read. */
export const blobHash = (size: number): Hash => createHash("sha1").update(`blob ${size}\0`);

export class InputsDigest {
  readonly #entries: string[] = [];

  /** Adds an entry of the context's archive. `blobId` is the result of `blobHash` for a file. */
  add({ path, type, mode, target }: TarHeader, blobId: string): void {
    const details = type === "symlink" ? [target] : [mode & 0o7777, type === "file" ? blobId : ""];
    const text = JSON.stringify([path, type, ...details]);
    this.#entries.push(createHash("sha256").update(text).digest("base64"));
  }

  /** `noCache` and `pull` are no inputs: their result must be found by the builds that follow. */
  of({ dockerfile, args, target = "", labels = {}, secrets, contexts }: BuildSpec): string {
    const namedContexts = contexts.map(({ name, image = "" }) => [name, image]);
    const hash = createHash("sha256").update(canonicalJson([dockerfile, args, target, labels, secrets, namedContexts]));
    for (const entry of this.#entries.sort()) hash.update(entry);
    return hash.digest("hex");
  }
}
