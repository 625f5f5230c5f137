import { expect, test } from "bun:test";
import { joinHeaderValues } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Attributes, Authorizer } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { impersonatedIdentity } from "./impersonation.ts";

const ann: Identity = { name: "ann", groups: ["system:authenticated"] };

/** Allows the entries in `permissions`, such as "users/jane", and records each check. */
function authorizer(...rights: string[]): Authorizer & { readonly asked: string[] } {
  const asked: string[] = [];
  return {
    asked,
    decide(attributes: Attributes) {
      if ("path" in attributes || attributes.verb !== "impersonate") throw new Error("it is about impersonation");
      const { resource, subresource, namespace, name } = attributes;
      const right = [namespace, resource, subresource, name].filter((part) => part !== undefined).join("/");
      asked.push(right);
      return { allowed: rights.includes(right) || rights.includes("*") };
    },
    rulesOf: () => ({ rules: [], problems: [] }),
  };
}

function as(headers: Record<string, string>, rights: Authorizer): Identity {
  return impersonatedIdentity(new Request("https://localhost/", { headers }), ann, rights);
}

test("without the headers a request speaks for itself", () => {
  expect(as({}, authorizer())).toBe(ann);
});

test("each thing that is claimed needs its own right", () => {
  const all = authorizer("*");
  const headers = {
    "Impersonate-User": "jane",
    "Impersonate-Group": joinHeaderValues(["clerks", "cn=night, o=shop"]),
    "Impersonate-Uid": "7",
    "Impersonate-Extra-Example.com%2fReason": "audit",
  };
  expect(as(headers, all)).toEqual({
    name: "jane",
    groups: ["clerks", "cn=night, o=shop", "system:authenticated"],
    uid: "7",
    extra: { "example.com/reason": ["audit"] },
  });
  expect(all.asked).toEqual([
    "users/jane",
    "groups/clerks",
    "groups/cn=night, o=shop",
    "userextras/example.com/reason/audit",
    "uids/7",
  ]);
  for (const missing of all.asked) {
    const rest = authorizer(...all.asked.filter((right) => right !== missing));
    expect(() => as(headers, rest)).toThrow(StatusError);
  }
  expect(() => as({ "impersonate-user": "jane" }, authorizer())).toThrow(
    'users "jane" is forbidden: User "ann" cannot impersonate resource "users" in API group "" at the cluster scope',
  );
});

test("a ServiceAccount brings its groups", () => {
  const headers = { "impersonate-user": "system:serviceaccount:shop:till" };
  expect(as(headers, authorizer("shop/serviceaccounts/till")).groups).toEqual([
    "system:serviceaccounts",
    "system:serviceaccounts:shop",
    "system:authenticated",
  ]);
});

test("nobody is a user too, and never signed in", () => {
  expect(as({ "impersonate-user": "system:anonymous" }, authorizer("*")).groups).toEqual(["system:unauthenticated"]);
});

test("a group without a user is refused: it would speak for the caller", () => {
  for (const header of ["impersonate-group", "impersonate-uid", "impersonate-extra-scopes"])
    expect(() => as({ [header]: "clerks" }, authorizer("*"))).toThrow("without impersonating a user");
});
