/**
 * The passwords of the cluster's restic repositories. They are random, and never change. The directory of the built-in
 * backups has its own, because the key in that directory decrypts it. All other destinations share one.
 */
import type { Client } from "../../../client/client.ts";
import type { Random } from "../../../env/random.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { isAlreadyExists, isNotFound } from "../../../kinds/meta/status_error.ts";
import { findDestinationRecord } from "./destination_record.ts";

export const passwordSecretRef = { namespace: "kube-system", name: "wherry-backup-repository" };
export const builtInPasswordSecretRef = { namespace: "kube-system", name: "wherry-backup-built-in-repository" };

const secretRefFor = async (client: Client, to: string) =>
  (await findDestinationRecord(client, to))?.isBuiltIn ? builtInPasswordSecretRef : passwordSecretRef;

/** Returns the password for the destination `to`, or undefined if no backup has needed it yet. */
export async function findPassword(client: Client, to: string): Promise<string | undefined> {
  const ref = await secretRefFor(client, to);
  try {
    const { data } = await client.get(secretKind, ref);
    return Buffer.from(data?.password ?? "", "base64").toString();
  } catch (error) {
    if (!isNotFound(error)) throw error;
    return undefined;
  }
}

export async function ensurePassword(client: Client, to: string, random: Random): Promise<string> {
  const existingPassword = await findPassword(client, to);
  if (existingPassword !== undefined) return existingPassword;
  const ref = await secretRefFor(client, to);
  const password = Buffer.from(random.bytes(32)).toString("hex");
  try {
    const data = { password: Buffer.from(password).toString("base64") };
    await client.create(secretKind, { metadata: { ...ref }, immutable: true, data });
    return password;
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
    return ensurePassword(client, to, random);
  }
}
