/** Lists and removes the logins of an account: its tokens and its unused links. This module does no I/O. */
import type { Login } from "../../wherry_api/access/routes.ts";
import { type Account, isUnexpired, type Link, type Token } from "./account.ts";

const kindsOfTokens = { session: "browser", login: "command-line", job: "job" } as const;

/** The start of the secret's hash, which reveals nothing about the secret. */
export const loginIdOf = ({ sha256 }: Pick<Token | Link, "sha256">): string => sha256.slice(0, 10);

export function loginsOf({ tokens, links }: Account, nowMs: number): Login[] {
  const ofTokens = tokens
    .filter((token) => isUnexpired(token, nowMs))
    .map((token): Login => {
      const { kind, device, createdAt, lastUsedAt, expiresAt } = token;
      return { id: loginIdOf(token), kind: kindsOfTokens[kind], device, createdAt, lastUsedAt, expiresAt };
    });
  const ofLinks = links
    .filter((link) => link.used === undefined && isUnexpired(link, nowMs))
    .map(
      (link): Login => ({ id: loginIdOf(link), kind: "link", createdAt: link.createdAt, expiresAt: link.expiresAt }),
    );
  return [...ofTokens, ...ofLinks];
}

export const withoutLogin = (account: Account, id: string): Account => ({
  ...account,
  tokens: account.tokens.filter((token) => loginIdOf(token) !== id),
  links: account.links.filter((link) => loginIdOf(link) !== id),
});
