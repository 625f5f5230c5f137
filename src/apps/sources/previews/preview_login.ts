/** Chooses the password of a source's previews. Pure. */
import { createHmac } from "node:crypto";
import { everyDomain, parseDomainText } from "../../compose/syntax/domain_text.ts";
import { generatedLogin } from "../../model/settings/password_hash.ts";
import type { PreviewSettings } from "../definition/previews.ts";
import type { Source } from "../definition/source.ts";
import type { StoredSource } from "../definition/stored_source.ts";

type Parent = Pick<StoredSource, "uid" | "definition">;

const user = "preview";

/** Returns the main domain's entry of a setting. If only labels name the domains, any of them may be the main one. */
export function ofMainDomain({ definition: { spec } }: Pick<Parent, "definition">, setting: "passwords" | "allowFrom") {
  const { host } = parseDomainText(spec.host ?? "");
  const values = spec[setting] ?? {};
  return values[host] ?? values[everyDomain] ?? (host === "" ? Object.values(values)[0] : undefined);
}

const chosenLines = (parent: Parent, settings: PreviewSettings) =>
  settings.password ?? ofMainDomain(parent, "passwords");

/** It is derived from the cluster's key, so that every server knows it, and nothing has to store it. */
function generatedPassword(signingKey: Uint8Array, parent: Parent, settings: PreviewSettings): string | undefined {
  if (settings.isPublic || chosenLines(parent, settings) !== undefined) return undefined;
  return createHmac("sha256", signingKey).update(`password of previews ${parent.uid}`).digest("hex").slice(0, 24);
}

/** Returns lines of htpasswd, or undefined if the owner has made the previews public. */
export function passwordLinesOf(signingKey: Uint8Array, parent: Parent, settings: PreviewSettings): string | undefined {
  const password = generatedPassword(signingKey, parent, settings);
  return password === undefined ? chosenLines(parent, settings) : generatedLogin(user, password);
}

/** Adds the generated login to what a reader sees. The caller must have checked that the reader may see secrets. */
export function withPreviewLogin(signingKey: Uint8Array, stored: StoredSource, source: Source): Source {
  const password = stored.previews && generatedPassword(signingKey, stored, stored.previews);
  if (password === undefined || source.previews === undefined) return source;
  return { ...source, previews: { ...source.previews, login: { user, password } } };
}
