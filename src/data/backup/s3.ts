/** Backups in a bucket of an S3-compatible store. */
import type { HttpClient } from "../../env/http.ts";
import { elementsNamed, escapeXml, firstText } from "../../lib/xml/elements.ts";
import { BackupError } from "./backup_error.ts";
import type { Destination, StoredFile } from "./destination.ts";
import { type S3Access, S3Client, S3Error, xmlOf } from "./s3_client.ts";

export type { S3Access };

/**
 * The part size of multipart uploads. S3 requires at least 5 MiB for every part but the last, and accepts at most
 * 10,000 parts.
 */
const partBytes = 16 * 1024 * 1024;

/** Returns a destination for `url`, which has the form s3://BUCKET/PREFIX. `signal` cancels requests in flight. */
export function s3Destination(
  httpClient: HttpClient,
  url: string,
  access: S3Access,
  signal?: AbortSignal,
): Destination {
  const [, bucket, path = ""] = /^s3:\/\/([^/]+)\/?(.*?)\/*$/.exec(url) ?? [];
  if (bucket === undefined) throw new BackupError(`"${url}" is not a bucket: use s3://BUCKET or s3://BUCKET/PREFIX`);
  // Reject "." and ".." segments. URL parsing resolves them in object paths but not in a listing's prefix, so uploaded
  // backups would be missing from listings.
  if (path.split("/").some((segment) => segment === "." || segment === ".."))
    throw new BackupError(`"${url}" has "." or ".." in its prefix: write the prefix without them`);
  const prefix = path === "" ? "" : `${path}/`;
  const name = url.replace(/\/+$/, "");
  const client = new S3Client(httpClient, bucket, access, signal);

  const list = async (namePrefix: string, directory = prefix): Promise<StoredFile[]> => {
    const found: StoredFile[] = [];
    let query: Record<string, string> = { "list-type": "2", prefix: directory + namePrefix, delimiter: "/" };
    for (;;) {
      const listing = xmlOf((await client.send({ method: "GET", query })).text);
      if (listing === undefined || !/^ListBucket\w*Result/.test(listing.name))
        throw new BackupError(`${access.endpoint} did not return a bucket listing: check that it is an S3 endpoint`);
      for (const entry of elementsNamed(listing, "Contents")) {
        const key = firstText(entry, "Key");
        const file = key.slice(directory.length);
        if (key.startsWith(directory) && !file.slice(namePrefix.length).includes("/"))
          found.push({ name: file, bytes: Number(firstText(entry, "Size")) });
      }
      if (firstText(listing, "IsTruncated") !== "true") return found.sort((a, b) => (a.name < b.name ? -1 : 1));
      const token = firstText(listing, "NextContinuationToken");
      if (token === "" || token === query["continuation-token"])
        throw new BackupError(`${access.endpoint} truncated the listing of ${name} and returned no continuation token`);
      query = { ...query, "continuation-token": token };
    }
  };

  // A database's log has thousands of files to delete, and some stores read the whole bucket to list one's versions.
  let mayHaveVersions = true;

  return {
    name,
    list: () => list(""),
    namesFrom: async (start) => (await list(start)).map((file) => file.name),
    filesIn: (directory) => list(directory),
    async contains(file) {
      // A file in a subdirectory was written by restic, which collapses repeated slashes in the prefix ("a//b" becomes
      // "a/b"). Collapse them in the same way to find the file.
      const directory = file.includes("/") ? prefix.replace(/\/+/g, "/") : prefix;
      return (await list(file, directory)).some((found) => found.name === file);
    },

    async write(file, content, verify) {
      if ((await list(file)).some((found) => found.name === file))
        throw new BackupError(`${name}/${file} already exists`);
      await upload(client, prefix + file, content);
      try {
        await verify(client.download(prefix + file));
      } catch (error) {
        // Use a client without the signal, so that an unverified object is also removed after a cancellation.
        await remove(new S3Client(httpClient, bucket, access), prefix + file).catch(() => undefined);
        throw error;
      }
    },

    read: (file) => client.download(prefix + file),
    async remove(file) {
      mayHaveVersions = await remove(client, prefix + file, mayHaveVersions);
    },
  };
}

async function upload(client: S3Client, key: string, content: AsyncIterable<Uint8Array>): Promise<void> {
  const parts = splitIntoParts(content);
  try {
    const first = await parts.next();
    const second = await parts.next();
    if (first.done === true || second.done === true)
      await client.send({ method: "PUT", key, body: first.value ?? new Uint8Array() });
    else await uploadParts(client, key, [[first.value, second.value], parts]);
  } finally {
    // Close the source stream. If the upload failed early, the stream still holds a snapshot of the cluster's state.
    await parts.return(undefined);
  }
}

type Part = Uint8Array<ArrayBuffer>;

async function uploadParts(
  client: S3Client,
  key: string,
  partSources: readonly (Iterable<Part> | AsyncIterable<Part>)[],
): Promise<void> {
  const started = await client.send({ method: "POST", key, query: { uploads: "" } });
  const uploadId = firstText(xmlOf(started.text), "UploadId");
  try {
    const partElements: string[] = [];
    for (const partSource of partSources)
      for await (const body of partSource) {
        const partNumber = String(partElements.length + 1);
        const { headers } = await client.send({ method: "PUT", key, query: { partNumber, uploadId }, body });
        const etag = escapeXml(headers.get("etag") ?? "");
        partElements.push(`<Part><PartNumber>${partNumber}</PartNumber><ETag>${etag}</ETag></Part>`);
      }
    const body = `<CompleteMultipartUpload>${partElements.join("")}</CompleteMultipartUpload>`;
    await client.send({ method: "POST", key, query: { uploadId }, body }).catch((error: unknown) => {
      // Ignore NoSuchUpload. A retry gets this error if the first attempt completed the upload but its response was
      // lost. Ignoring it is safe, because the caller verifies the object by reading it back.
      if (!(error instanceof S3Error && error.code === "NoSuchUpload")) throw error;
    });
  } catch (error) {
    await client.send({ method: "DELETE", key, query: { uploadId }, isCleanup: true }).catch(() => undefined);
    throw error;
  }
}

/**
 * Deletes an object. In a versioned bucket (all Backblaze B2 buckets are versioned), a plain DELETE only hides the
 * object, so each version is deleted instead. If Object Lock prevents that, this function throws and does not hide the
 * object. A later cleanup can then still find the object, and delete it once the lock has expired. Returns false
 * if the bucket has turned out not to be versioned.
 */
async function remove(client: S3Client, key: string, mayHaveVersions = true): Promise<boolean> {
  const versions = mayHaveVersions ? await versionsOf(client, key) : [];
  try {
    for (const versionId of versions) await client.send({ method: "DELETE", key, query: { versionId } });
    if (versions.length > 0) return true;
  } catch (error) {
    // If the credentials may not delete versions, fall back to a plain DELETE. Do not fall back for a locked object.
    const isDenied = error instanceof S3Error && (error.status === 403 || error.status === 401);
    if (!isDenied || /\block|WORM|retention|legal hold/i.test(error.reason)) throw error;
  }
  const { headers } = await client.send({ method: "DELETE", key });
  if (headers.get("x-amz-delete-marker") === "true")
    throw new BackupError(
      `${key} is hidden but still uses space, because the bucket is versioned: allow s3:ListBucketVersions and s3:DeleteObjectVersion, or expire noncurrent versions with a lifecycle rule`,
    );
  return versions.length > 0;
}

/** The version IDs of one key. Empty if the bucket is not versioned, or if versions cannot be listed. */
async function versionsOf(client: S3Client, key: string): Promise<string[]> {
  try {
    const { text } = await client.send({ method: "GET", query: { versions: "", prefix: key } });
    const listing = xmlOf(text);
    if (listing === undefined) return [];
    const ids = [...elementsNamed(listing, "Version"), ...elementsNamed(listing, "DeleteMarker")]
      .filter((entry) => firstText(entry, "Key") === key)
      .map((entry) => firstText(entry, "VersionId"));
    return ids.every((id) => id === "null" || id === "") ? [] : ids;
  } catch (error) {
    if (error instanceof S3Error && (error.status < 500 || error.status === 501)) return [];
    throw error;
  }
}

/** Splits a stream into parts of equal size, except for the last one. */
async function* splitIntoParts(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array<ArrayBuffer>, undefined> {
  let part = new Uint8Array(partBytes);
  let filledBytes = 0;
  for await (let piece of content)
    while (piece.length > 0) {
      const bytesToCopy = piece.subarray(0, partBytes - filledBytes);
      part.set(bytesToCopy, filledBytes);
      filledBytes += bytesToCopy.length;
      piece = piece.subarray(bytesToCopy.length);
      if (filledBytes < partBytes) continue;
      yield part;
      part = new Uint8Array(partBytes);
      filledBytes = 0;
    }
  if (filledBytes > 0) yield part.slice(0, filledBytes);
}
