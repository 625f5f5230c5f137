import { blobHash } from "../../builds/context/inputs_digest.ts";
import type { Commit, FetchedCommit, TreeEntry } from "./git.ts";

/**
 * Creates a commit for tests and the simulator. `files` maps paths to contents. Three kinds of content are special:
 * - "->TARGET" creates a symlink.
 * - Content that starts with "#!" creates an executable file.
 * - "submodule" creates a submodule.
 */
export function commitInMemory(commit: Commit, files: Readonly<Record<string, string>>): FetchedCommit {
  const blobs = new Map<string, Uint8Array>();
  const entries = Object.entries(files).map(([path, text]): [string, TreeEntry] => {
    const type = text.startsWith("->") ? "symlink" : text === "submodule" ? "submodule" : "file";
    const bytes = Buffer.from(text.replace(/^->/, ""));
    const id = blobHash(bytes.length).update(bytes).digest("hex");
    blobs.set(id, bytes);
    return [path, { type, id, size: bytes.length, isExecutable: text.startsWith("#!") }];
  });
  const bytesOf = (id: string) => blobs.get(id) ?? new Uint8Array();
  return {
    commit,
    entries: new Map(entries.sort(([a], [b]) => (a < b ? -1 : 1))),
    readBlobs: async (wanted) => new Map(wanted.map(({ id }) => [id, bytesOf(id)])),
    async *streamBlob({ id }) {
      yield bytesOf(id);
    },
  };
}
