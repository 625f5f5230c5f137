/** Reads the list of images that earlier releases stored in each source, so that an upgrade causes no build. */
import { createHash, createHmac } from "node:crypto";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { type ContextEntry, includedEntries } from "../../builds/context/pack.ts";
import type { PreparedService } from "../../load/builds/order.ts";
import type { SourceStatus } from "../definition/source.ts";
import type { StoredBuilds } from "../definition/stored_builds.ts";

/** An entry is signed together with its inputs, so one that was edited never matches. */
export const findLegacyImage = ({ images }: StoredBuilds, hmacKey: Uint8Array, inputsDigest: string) =>
  images.find(
    ({ signature, built: { image, ports, volumes } }) =>
      signature ===
      createHmac("sha256", hmacKey).update(canonicalJson({ inputsDigest, image, ports, volumes })).digest("base64"),
  )?.built;

export async function legacyInputsDigest({ spec, directories }: PreparedService, rebuildId: string): Promise<string> {
  const hash = createHash("sha256")
    .update(rebuildId)
    .update(canonicalJson(JSON.parse(JSON.stringify(spec))));
  for (const directory of directories)
    for await (const entry of includedEntries(directory)) {
      const { path, type, mode, target, blobId }: ContextEntry = entry;
      hash.update(JSON.stringify([directory.index, path, type, mode, target, blobId]));
    }
  return hash.digest("hex");
}

/** Whether an error in the status suggests that the nodes have lost `image`, which the commit `commitId` needs. */
export function mayImageBeMissing({ applied, rollouts = [] }: SourceStatus, commitId: string, image: string): boolean {
  const failures = [applied?.error, ...rollouts].map((one) => one?.message).join("\n");
  return failures.includes(image) || (applied?.commit.id === commitId && failures.includes("ImagePull"));
}
