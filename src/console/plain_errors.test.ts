import { expect, test } from "bun:test";
import { z } from "zod";
import { plainMessage, withPlainErrors } from "./plain_errors.ts";

const nameRule =
  "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";
const plainNameRule = "use lower-case letters, digits and hyphens, and start and end with a letter or a digit";

test.each([
  [
    'deployments.apps "web" is forbidden: User "ada" cannot patch resource "deployments" in API group "apps" in the namespace "shop"',
    "You do not have permission to change deployments in shop. Ask an administrator for it.",
  ],
  [
    'secrets is forbidden: User "ada" cannot list resource "secrets" in API group "" at the cluster scope',
    "You do not have permission to view secrets. Ask an administrator for it.",
  ],
  [
    'forbidden: User "ada" cannot get path "/wherry/v1/members"',
    "You do not have permission to view /wherry/v1/members. Ask an administrator for it.",
  ],
  [`Invalid value: "A": ${nameRule}`, `Invalid value: "A": ${plainNameRule}`],
  ["a key is wrong (e.g. 'a.b', regex used for validation is '[-._a-z]+')", "a key is wrong (e.g. 'a.b')"],
  ['pods "web" is forbidden: exceeded quota', 'pods "web" is forbidden: exceeded quota'],
])("%s is explained", (message, expected) => expect(plainMessage(message)).toBe(expected));

test.each<[z.ZodType, unknown, string]>([
  [z.number(), null, "must be a number"],
  [z.int(), 1.5, "must be a whole number"],
  [z.number().min(1), 0, "must be at least 1"],
  [z.string().max(2), "abc", "must have at most 2 characters"],
  [z.string().regex(/^[a-z/]+$/), "A", "has the wrong format"],
])("a schema's refusal is explained (%#)", (schema, value, expected) =>
  expect(plainMessage(`keep: ${schema.safeParse(value).error?.issues[0]?.message}`)).toBe(`keep: ${expected}`),
);

test("a refusal with any status names a field, and no flag", async () => {
  const refusal = Response.json({ kind: "Status", message: "Add --in-place" }, { status: 409 });
  expect(await (await withPlainErrors(refusal)).json()).toMatchObject({ message: 'Select "In place"' });
});

test("a refusal keeps its status, reason and fields, and other responses keep their body", async () => {
  const statusWith = (message: string) => ({
    kind: "Status",
    reason: "Invalid",
    message,
    details: { causes: [{ field: "metadata.name", message }] },
  });
  const response = await withPlainErrors(Response.json(statusWith(nameRule), { status: 422 }));
  expect([response.status, await response.json()]).toEqual([422, statusWith(plainNameRule)]);
  const other = await withPlainErrors(Response.json({ message: nameRule }, { status: 403 }));
  expect([other.status, await other.json()]).toEqual([403, { message: nameRule }]);
});
