/**
 * Checks the identity and permissions of the user that a Git source runs as. A Git source is a repository that Wherry
 * deploys from.
 */
import { serviceAccountKind } from "../../../kinds/core/service_account.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { SourceError } from "../git/source_error.ts";
import { type SourceContext, sourcePermission, type User } from "./context.ts";
import type { StoredSource } from "./stored_source.ts";

const serviceAccountPattern = /^system:serviceaccount:([^:]+):([^:]+)$/;

/** Returns the flag with which `caller` can act as `user`, if that is a ServiceAccount which they may impersonate. */
export function impersonationFlag(context: SourceContext, caller: User, user: User): string | undefined {
  const [, namespace, name] = serviceAccountPattern.exec(user.name) ?? [];
  if (namespace === undefined || name === undefined) return undefined;
  const permission = { verb: "impersonate", group: "", resource: "serviceaccounts", namespace, name };
  return context.isAllowed(caller, permission) ? `--as ${user.name}` : undefined;
}

/**
 * Returns the UID of the user's ServiceAccount. Returns undefined if the user is not a ServiceAccount, and null if the
 * ServiceAccount does not exist.
 */
async function serviceAccountUid({ client }: SourceContext, user: User): Promise<string | null | undefined> {
  const [, namespace, name] = serviceAccountPattern.exec(user.name) ?? [];
  if (name === undefined) return undefined;
  try {
    const { metadata } = await client.get(serviceAccountKind, { namespace, name });
    return metadata.deletionTimestamp === undefined ? metadata.uid : null;
  } catch (error) {
    if (isNotFound(error)) return null;
    throw error;
  }
}

/**
 * Returns the caller's identity in the form that a source stores. For a ServiceAccount, the UID is read from the API,
 * because an impersonated request does not include it.
 */
export async function resolveUserIdentity(context: SourceContext, caller: User): Promise<User> {
  const uid = await serviceAccountUid(context, caller);
  if (uid === null) throw new SourceError("Forbidden", `the ServiceAccount ${caller.name} does not exist`);
  const { name, groups, uid: callerUid } = caller;
  const recordedUid = uid ?? callerUid;
  return { name, groups, ...(recordedUid === undefined ? {} : { uid: recordedUid }) };
}

export function requireSignature({ signingKey }: SourceContext, source: StoredSource): void {
  if (!source.hasValidSignature(signingKey))
    throw new SourceError(
      "Forbidden",
      "the source's Secret was edited, or copied from another source or cluster. Remove the source, and add it again",
    );
}

/** Throws SourceError unless the source's user is still allowed to create this source. */
export async function authorizeSource(context: SourceContext, source: StoredSource): Promise<void> {
  requireSignature(context, source);
  const { user, namespace } = source.definition;
  const takeOver = `wherry source set ${source.name} --take-over`;
  const takeOverHint = `To give the repository your rights instead, use: ${takeOver}`;
  const uid = await serviceAccountUid(context, user);
  if (uid !== undefined && uid !== user.uid)
    throw new SourceError(
      "Forbidden",
      `the source runs as ${user.name}, which was deleted. Create it again, and run: ${takeOver} --as ${user.name}. ${takeOverHint}`,
    );
  if (!context.isAllowed(user, sourcePermission("create", namespace)))
    throw new SourceError(
      "Forbidden",
      `the source runs as ${user.name}, who may no longer create sources in the namespace ${namespace}. Grant that right again. ${takeOverHint}`,
    );
}

export const mayBuild = (context: SourceContext, user: User, namespace: string): boolean =>
  context.isAllowed(user, { verb: "create", group: "wherry", resource: "builds", namespace });

export function requireBuildPermission(context: SourceContext, user: User, namespace: string): void {
  if (!mayBuild(context, user, namespace))
    throw new SourceError(
      "Forbidden",
      `the commit needs an image build, but ${user.name} cannot create resource "builds" in API group "wherry" in the namespace "${namespace}". Ask an administrator for a Role that allows it`,
    );
}
