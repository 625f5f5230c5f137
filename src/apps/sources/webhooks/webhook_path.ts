/**
 * The URL path of a Git source's webhook. The path ends in an HMAC of the source's name, so that the path cannot be
 * guessed.
 */
import { createHmac } from "node:crypto";
import { webhooksPrefix } from "../definition/sources_path.ts";
import { equalSecrets } from "./signature.ts";

export function webhookPath(signingKey: Uint8Array, name: string): string {
  const hmac = createHmac("sha256", signingKey).update(`webhook path of ${name}`).digest("hex").slice(0, 32);
  return `${webhooksPrefix}${name}/${hmac}`;
}

/** Returns the source's name, or undefined if the path has the wrong HMAC. The source does not have to exist. */
export function sourceOfPath(signingKey: Uint8Array, path: string): string | undefined {
  const [name = ""] = path.slice(webhooksPrefix.length).split("/", 1);
  return equalSecrets(path.replace(/\/$/, ""), webhookPath(signingKey, name)) ? name : undefined;
}
