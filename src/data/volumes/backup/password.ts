/** The password of the cluster's restic repositories. It is random, and never changes. */
import type { Client } from "../../../client/client.ts";
import type { Random } from "../../../env/random.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { isAlreadyExists, isNotFound } from "../../../kinds/meta/status_error.ts";

export const passwordSecretRef = { namespace: "kube-system", name: "wherry-backup-repository" };

/** Returns the password, or undefined if no volume was ever backed up. */
export async function findPassword(client: Client): Promise<string | undefined> {
  try {
    const { data } = await client.get(secretKind, passwordSecretRef);
    return Buffer.from(data?.password ?? "", "base64").toString();
  } catch (error) {
    if (!isNotFound(error)) throw error;
    return undefined;
  }
}

export async function ensurePassword(client: Client, random: Random): Promise<string> {
  const existingPassword = await findPassword(client);
  if (existingPassword !== undefined) return existingPassword;
  const password = Buffer.from(random.bytes(32)).toString("hex");
  try {
    const data = { password: Buffer.from(password).toString("base64") };
    await client.create(secretKind, { metadata: { ...passwordSecretRef }, immutable: true, data });
    return password;
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
    return ensurePassword(client, random);
  }
}
