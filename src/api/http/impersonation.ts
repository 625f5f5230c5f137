import { splitHeaderValues } from "../../env/http.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";
import { withAuthenticatedGroup } from "../authentication/bearer_tokens.ts";
import { serviceAccountGroups } from "../authentication/service_account_tokens.ts";
import { type Authorizer, authorize } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { anonymous } from "./authentication.ts";

const extraPrefix = "impersonate-extra-";
const serviceAccountUserPattern = /^system:serviceaccount:([^:]+):([^:]+)$/;

/**
 * Returns the effective user from the Impersonate-User, -Group, -Uid and -Extra-KEY headers that `kubectl --as` sends.
 * Throws StatusError 403 unless `identity` has the `impersonate` verb for each value.
 */
export function impersonatedIdentity({ headers }: Request, identity: Identity, authorizer: Authorizer): Identity {
  const user = headers.get("impersonate-user") ?? "";
  const groupHeader = headers.get("impersonate-group");
  const uid = headers.get("impersonate-uid");
  if (user === "") {
    if (groupHeader !== null || uid !== null || [...headers.keys()].some((header) => header.startsWith(extraPrefix)))
      throw badRequest("requested a group, a uid or extra without impersonating a user: set Impersonate-User too");
    return identity;
  }
  const authorizeImpersonation = (
    resource: string,
    name: string,
    otherAttributes: { group?: string; subresource?: string; namespace?: string } = {},
  ) => authorize(authorizer, { identity, verb: "impersonate", group: "", resource, name, ...otherAttributes });
  const [, namespace, account] = serviceAccountUserPattern.exec(user) ?? [];
  if (namespace !== undefined && account !== undefined)
    authorizeImpersonation("serviceaccounts", account, { namespace });
  else authorizeImpersonation("users", user);
  const groups = splitHeaderValues(groupHeader);
  for (const each of groups) authorizeImpersonation("groups", each);
  const authenticationGroup = "authentication.k8s.io";
  const extra: Record<string, string[]> = {};
  for (const [header, value] of headers) {
    if (!header.startsWith(extraPrefix)) continue;
    const key = decodeKey(header.slice(extraPrefix.length));
    extra[key] = [...splitHeaderValues(value)];
    for (const each of extra[key])
      authorizeImpersonation("userextras", each, { group: authenticationGroup, subresource: key });
  }
  if (uid !== null) authorizeImpersonation("uids", uid, { group: authenticationGroup });

  const effectiveGroups = groupHeader === null && namespace !== undefined ? serviceAccountGroups(namespace) : groups;
  const impersonated: Identity = {
    name: user,
    groups: effectiveGroups,
    ...(uid === null ? {} : { uid }),
    ...(Object.keys(extra).length === 0 ? {} : { extra }),
  };
  if (user === anonymous.name)
    return { ...impersonated, groups: [...new Set([...effectiveGroups, ...anonymous.groups])] };
  return effectiveGroups.includes("system:unauthenticated") ? impersonated : withAuthenticatedGroup(impersonated);
}

function decodeKey(key: string): string {
  try {
    return decodeURIComponent(key);
  } catch {
    return key;
  }
}
