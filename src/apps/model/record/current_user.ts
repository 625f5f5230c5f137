import type { RestClient } from "../../../client/rest/api_connection.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { accountsGroup, ownerUserName } from "../../../wherry_api/access/names.ts";
import { accountsPath } from "../../../wherry_api/access/routes.ts";
import { ignoreForbiddenOrNotFound } from "./store.ts";

async function userInfo(api: RestClient): Promise<unknown> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const review = await api
    .json({ method: "POST", path: "/apis/authentication.k8s.io/v1/selfsubjectreviews", body })
    .catch(ignoreForbiddenOrNotFound);
  return fieldOf(review, "status", "userInfo");
}

export const currentUser = async (api: RestClient): Promise<string> =>
  String(fieldOf(await userInfo(api), "username") ?? "unknown");

/** The names that stand for the caller in releases. The owner has one on the servers, and one for each computer. */
export async function ownUserNames(api: RestClient): Promise<string[]> {
  const user = await currentUser(api);
  const accounts = await api.json({ method: "GET", path: accountsPath }).catch(ignoreForbiddenOrNotFound);
  const computers = listAt(accounts, "items").filter((account) => fieldOf(account, "isOwner") === true);
  const owners = [ownerUserName, ...computers.map((account) => String(fieldOf(account, "name")))];
  return owners.includes(user) ? owners : [user];
}

/** As admission decides it, so it also holds for the rights that a revoked user's trial has kept. */
export async function isInvitedUser(api: RestClient): Promise<boolean> {
  if (!listAt(await userInfo(api), "groups").includes(accountsGroup)) return false;
  const spec = { resourceAttributes: { verb: "create", group: "wherry", resource: "accounts" } };
  const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
  const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
  return fieldOf(await api.json({ method: "POST", path, body }), "status", "allowed") !== true;
}
