import { expect, test } from "bun:test";
import { joinHeaderValues } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Attributes, Authorizer } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { impersonatedIdentity } from "./impersonation.ts";

const ann: Identity = { name: "ann", groups: ["system:authenticated"] };

/** Allows the entries in `permissions`, such as "users/jane", and records each check. */
function authorizerAllowing(...permissions: string[]): Authorizer & { readonly checked: string[] } {
  const checked: string[] = [];
  return {
    checked,
    decide(attributes: Attributes) {
      if ("path" in attributes || attributes.verb !== "impersonate") throw new Error("expected an impersonation check");
      const { resource, subresource, namespace, name } = attributes;
      const permission = [namespace, resource, subresource, name].filter((part) => part !== undefined).join("/");
      checked.push(permission);
      return { allowed: permissions.includes(permission) || permissions.includes("*") };
    },
    rulesOf: () => ({ rules: [], problems: [] }),
  };
}

function impersonate(headers: Record<string, string>, testAuthorizer: Authorizer): Identity {
  return impersonatedIdentity(new Request("https://localhost/", { headers }), ann, testAuthorizer);
}

test("without impersonation headers, the identity is unchanged", () => {
  expect(impersonate({}, authorizerAllowing())).toBe(ann);
});

test("each impersonated attribute requires a separate permission", () => {
  const allowAll = authorizerAllowing("*");
  const headers = {
    "Impersonate-User": "jane",
    "Impersonate-Group": joinHeaderValues(["clerks", "cn=night, o=shop"]),
    "Impersonate-Uid": "7",
    "Impersonate-Extra-Example.com%2fReason": "audit",
  };
  expect(impersonate(headers, allowAll)).toEqual({
    name: "jane",
    groups: ["clerks", "cn=night, o=shop", "system:authenticated"],
    uid: "7",
    extra: { "example.com/reason": ["audit"] },
  });
  expect(allowAll.checked).toEqual([
    "users/jane",
    "groups/clerks",
    "groups/cn=night, o=shop",
    "userextras/example.com/reason/audit",
    "uids/7",
  ]);
  for (const missing of allowAll.checked) {
    const allowAllButOne = authorizerAllowing(...allowAll.checked.filter((permission) => permission !== missing));
    expect(() => impersonate(headers, allowAllButOne)).toThrow(StatusError);
  }
  expect(() => impersonate({ "impersonate-user": "jane" }, authorizerAllowing())).toThrow(
    'users "jane" is forbidden: User "ann" cannot impersonate resource "users" in API group "" at the cluster scope',
  );
});

test("an impersonated ServiceAccount gets its groups", () => {
  const headers = { "impersonate-user": "system:serviceaccount:shop:till" };
  expect(impersonate(headers, authorizerAllowing("shop/serviceaccounts/till")).groups).toEqual([
    "system:serviceaccounts",
    "system:serviceaccounts:shop",
    "system:authenticated",
  ]);
});

test("an impersonated system:anonymous is not in system:authenticated", () => {
  expect(impersonate({ "impersonate-user": "system:anonymous" }, authorizerAllowing("*")).groups).toEqual([
    "system:unauthenticated",
  ]);
});

test("impersonating a group, UID or extra without a user is rejected", () => {
  for (const header of ["impersonate-group", "impersonate-uid", "impersonate-extra-scopes"])
    expect(() => impersonate({ [header]: "clerks" }, authorizerAllowing("*"))).toThrow("without impersonating a user");
});
