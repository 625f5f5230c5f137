/**
 * Marks the commands that accounts start in containers, so that a revocation can end them. The mark is a variable,
 * because child processes inherit it, and it outlasts the connection and a restart of Wherry.
 */
import { accountsGroup, loginIdKey } from "./names.ts";

export const commandMarkVariable = "WHERRY_STARTED_BY";

interface User {
  readonly uid?: string;
  readonly groups: readonly string[];
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

/** Returns ACCOUNT/LOGIN/NAMESPACE. Undefined for a user without an account, whose exec is as in Kubernetes. */
export function commandMarkOf({ uid, groups, extra }: User, namespace: string): string | undefined {
  if (uid === undefined || !groups.includes(accountsGroup)) return undefined;
  return [uid, extra?.[loginIdKey]?.[0] ?? "", namespace].join("/");
}

export interface CommandSelector {
  readonly accountId: string;
  /** Selects only the commands of this login. */
  readonly loginId?: string | undefined;
  /** The namespaces in which the user may still run commands. */
  readonly keptNamespaces?: readonly string[] | undefined;
}

export function selectsCommand(selector: CommandSelector, mark: string): boolean {
  const [accountId, loginId, namespace = ""] = mark.split("/");
  return (
    accountId === selector.accountId &&
    (selector.loginId === undefined || loginId === selector.loginId) &&
    !selector.keptNamespaces?.includes(namespace)
  );
}
