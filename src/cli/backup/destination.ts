/** Resolves a backup destination (a local directory or an S3 bucket), and reads backups from it. */
import { type Backup, readArchive } from "../../data/backup/archive.ts";
import { BackupError } from "../../data/backup/backup_error.ts";
import type { Destination } from "../../data/backup/destination.ts";
import { type Decryption, decryptBackup } from "../../data/backup/encryption.ts";
import type { S3Access } from "../../data/backup/s3.ts";
import { destinationAt } from "../../data/backup/schedule.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath, baseName, directoryOf } from "../path.ts";
import { type DecryptionFlags, readDecryptionKey, readText } from "./keys.ts";

export const bucketHelp = `
For an S3 destination, set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_REGION (default: us-east-1).`;

/**
 * Reads the S3 endpoint and credentials from the standard AWS environment variables. Returns undefined if a required
 * variable is missing.
 */
export async function s3AccessOf(cli: Cli): Promise<S3Access | undefined> {
  const { environment } = cli.env;
  const endpoint = environment.AWS_ENDPOINT_URL_S3 || environment.AWS_ENDPOINT_URL;
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = environment;
  if (!endpoint || !accessKeyId || !secretAccessKey) return undefined;
  const { AWS_SESSION_TOKEN: sessionToken, AWS_CA_BUNDLE: caFile } = environment;
  const addressingStyle = environment.AWS_S3_ADDRESSING_STYLE || "auto";
  if (addressingStyle !== "auto" && addressingStyle !== "path" && addressingStyle !== "virtual")
    throw new UsageError(`AWS_S3_ADDRESSING_STYLE is "${addressingStyle}": use path, virtual or auto`);
  return {
    endpoint,
    accessKeyId,
    secretAccessKey,
    region: environment.AWS_REGION || environment.AWS_DEFAULT_REGION || "us-east-1",
    addressingStyle,
    ...(sessionToken ? { sessionToken } : {}),
    ...(caFile ? { caPem: await readText(cli, caFile, "AWS_CA_BUNDLE") } : {}),
  };
}

export const isBucket = (text: string) => text.startsWith("s3://");

/** Makes a local path absolute. S3 URLs are returned unchanged. */
export function resolveLocation({ env }: Cli, text: string): string {
  if (text === "")
    throw new UsageError(
      'the backup location is empty: specify a path or s3://BUCKET/PREFIX. For the working directory, use "."',
    );
  return isBucket(text) ? text : absolutePath(env.workingDirectory, text);
}

/** The client reads backups itself, so it cannot use those in a server's directory. */
export async function checkClientSees(cli: Cli, text: string): Promise<void> {
  if (!cli.env.isClient || isBucket(text) || (await cli.env.disk.exists(resolveLocation(cli, text)))) return;
  throw new BackupError(
    `${text} is not on this computer. If the backups are in a directory of the server, run this command on the server`,
  );
}

export async function openDestination(cli: Cli, text: string, access?: S3Access): Promise<Destination> {
  return destinationAt(
    resolveLocation(cli, text),
    isBucket(text) ? (access ?? (await s3AccessOf(cli))) : undefined,
    cli.env,
  );
}

/**
 * Decrypts a backup and verifies all of its contents. With `versions: "verifyOnly"`, the stored objects are verified
 * but not kept in memory.
 */
export async function readBackup(
  cli: Cli,
  file: string,
  flags: DecryptionFlags,
  options?: { readonly versions: "load" | "verifyOnly" },
): Promise<Backup & { readonly decryption: Decryption }> {
  const path = resolveLocation(cli, file);
  const content = (await openDestination(cli, directoryOf(path))).read(baseName(path))[Symbol.asyncIterator]();
  // Fail on an unreadable file before prompting for a passphrase.
  const first = await content.next();
  const allChunks = async function* () {
    for (let chunk = first; chunk.done !== true; chunk = await content.next()) yield chunk.value;
  };
  const decryption = await readDecryptionKey(cli, flags, directoryOf(path));
  return { ...(await readArchive(path, await decryptBackup(path, allChunks(), decryption), options)), decryption };
}
