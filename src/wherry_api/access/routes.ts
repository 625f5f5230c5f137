/** The routes for accounts. This file imports nothing, so that the web console can load it. */

export const accountsPath = "/wherry/v1/accounts";
export const ownAccountPath = "/wherry/v1/account";
export const endAccessPath = "/wherry/v1/end-access";
export const loginPath = "/wherry/v1/login";
export const ownerLoginPath = "/wherry/v1/owner-login";
export const loginsPathOf = (name: string): string => `${accountsPath}/${encodeURIComponent(name)}/logins`;

export const accessRoles = ["view", "deploy", "admin"] as const;
export type AccessRole = (typeof accessRoles)[number];

/** A role for one app. The role "admin" covers everything, so it has no app. */
export interface Access {
  readonly role: AccessRole;
  readonly app?: string | undefined;
  readonly namespace?: string | undefined;
}

/** `POST accountsPath`. An existing account keeps its other apps and its devices. */
export interface InviteRequest {
  readonly name: string;
  readonly role: AccessRole;
  readonly apps?: readonly string[] | undefined;
  /** Needed only if apps in several namespaces have the same name. */
  readonly namespace?: string | undefined;
  /** Asks for a job's secret instead of a link. */
  readonly ci?: boolean | undefined;
  readonly force?: boolean | undefined;
  /** How long the link or the secret works. By default, a link lasts three days, and a secret until it is revoked. */
  readonly ttlSeconds?: number | undefined;
  /** The API's address as HOST:PORT, if the servers do not know where clients reach them. */
  readonly address?: string | undefined;
}

/**
 * The Status reason of a refusal that `force` overrides. `details.causes` has a sentence for each thing given away, and
 * causes with the reasons below.
 */
export const needsForceReason = "NeedsForce";
/** The cause is a sentence about a connection that the app's limits would close. */
export const closesReason = "Closes";
/** The cause is a sentence about an existing account that would lose a role, or become an admin. */
export const changesRoleReason = "ChangesRole";
/** The cause is a command that keeps such a connection open. */
export const allowCommandReason = "AllowCommand";

export interface Invitation {
  readonly account: AccountSummary;
  /** For a person. */
  readonly link?: string | undefined;
  /** For a job: the value of WHERRY_ACCESS. */
  readonly secret?: string | undefined;
  readonly expiresAt?: string | undefined;
  readonly notes: readonly string[];
}

/** An item of `GET accountsPath`. It has no secrets. */
export interface AccountSummary {
  readonly name: string;
  readonly isJob: boolean;
  /** True if `wherry connect` has created the account, for one of the owner's computers. */
  readonly isOwner?: boolean | undefined;
  /** `isGone` is set if the app was removed permanently, which has ended that access. */
  readonly access: readonly (Access & { readonly isGone?: boolean | undefined })[];
  readonly invitedBy: string;
  readonly createdAt: string;
  /** Accurate to a minute. */
  readonly lastUsedAt?: string | undefined;
  /** When the link that has not been used yet expires. */
  readonly linkExpiresAt?: string | undefined;
  readonly passkeys: number;
  /** The number of sessions, logins and secrets that work. */
  readonly tokens: number;
}

export const loginKinds = ["browser", "command-line", "job", "link"] as const;

/** An item of `GET loginsPathOf(NAME)`: a token or an unused link, which can be ended alone. */
export interface Login {
  readonly id: string;
  readonly kind: (typeof loginKinds)[number];
  /** What the client has called itself, such as "Firefox on Linux" or a hostname. */
  readonly device?: string | undefined;
  readonly createdAt?: string | undefined;
  /** Accurate to a minute. */
  readonly lastUsedAt?: string | undefined;
  readonly expiresAt?: string | undefined;
  /** True if the request came with this login. */
  readonly isCurrent?: boolean | undefined;
}

/** What became of the commands that a user has started in containers, with `exec` or a shell. */
export interface EndedCommands {
  /** The number of processes that were killed. */
  readonly processes: number;
  /** The nodes that did not confirm, on which commands may still run. */
  readonly unconfirmedNodes: readonly string[];
}

export function describeEndedCommands(user: string, { processes, unconfirmedNodes }: EndedCommands): string[] {
  const count = processes === 1 ? "1 process" : `${processes} processes`;
  return [
    ...(processes === 0 ? [] : [`killed ${count} that ${user} had started in containers`]),
    ...unconfirmedNodes.map(
      (node) =>
        `the node ${node} did not respond, so commands that ${user} started in its containers may still run. This server keeps asking it for a day, unless it restarts. To be sure, run: wherry restart APP`,
    ),
  ];
}

/** A container of `run` that is being stopped, because its user may no longer start it. */
export interface EndedRun {
  readonly name: string;
  readonly namespace: string;
  readonly app?: string | undefined;
}

/** The response to `DELETE accountsPath/NAME`. */
export interface Revocation extends AccountSummary {
  readonly endedRuns?: readonly EndedRun[] | undefined;
  /** Runs in the user's apps that go on, because their starter was not recorded. */
  readonly unknownRuns?: readonly EndedRun[] | undefined;
  readonly endedCommands?: EndedCommands | undefined;
}

export const describeEndedRun = (user: string, { name, namespace, app = namespace }: EndedRun): string =>
  `the container ${name}, which ${user} started with run in ${app}, is being stopped`;

export const describeUnknownRun = (user: string, { name, namespace, app = namespace }: EndedRun): string =>
  `the container ${name} still runs in ${app}, and who started it is not known. If it was ${user}, run: wherry delete pod ${name} -n ${namespace}`;

/** `GET ownAccountPath`. A user without an account, such as the owner of the admin kubeconfig, has only a name. */
export interface OwnAccount {
  readonly name: string;
  readonly account?: AccountSummary | undefined;
}

/** Describes a role, as in "deploy shop". */
export const describeAccess = ({ role, app }: Access): string => (app === undefined ? role : `${role} ${app}`);
