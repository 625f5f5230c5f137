/** The names by which RBAC, admission and the nodes know what an invitation has set up. */
import { fieldOf } from "../../lib/record.ts";

/** Every account's user is in this group. It grants nothing. */
export const accountsGroup = "system:wherry:accounts";

/** The user of the kubeconfig that a server writes for itself. */
export const ownerUserName = "wherry-admin";

export const accountTokenPrefix = "wherry_";

/** Starts the token that `wherry connect` saves. The command line treats its user as the owner, not as a colleague. */
export const ownerTokenPrefix = "wherry-owner_";

/** The key in a user's `extra` whose value is the ID of the login that the request came with. */
export const loginIdKey = "authentication.kubernetes.io/credential-id";

export const roleNames = { view: "wherry:app-view", deploy: "wherry:app-deploy", admin: "cluster-admin" } as const;

/** Marks the bindings of accounts and an app's limits. A copy of the app gets neither. */
export const accessLabel = "wherry.io/access";

/** The NetworkPolicy that holds the limits of an app that has had a `deploy` invitation. */
export const limitsPolicyName = "wherry-limits";
export const limitsAnnotation = "wherry.io/limits";

type Named = { readonly metadata?: { readonly name?: string | undefined } | undefined };
export const isLimitsPolicy = ({ metadata }: Named): boolean => metadata?.name === limitsPolicyName;

export const isAccessObject = (object: unknown): boolean =>
  fieldOf(object, "metadata", "labels", accessLabel) !== undefined;

/** What an account that may not read Secrets gets in place of a value. */
export const hidden = "(hidden)";
