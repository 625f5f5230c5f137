/** Backends such as PHP read several spellings of a header's name as one, so a client may supply none of them. */
import { expect, test } from "bun:test";
import type { Client, ClientRequest } from "../interfaces.ts";
import { tokenChars } from "../messages/fields.ts";
import { forwardedHeaders } from "./forwarded.ts";
import { changeRequestHeaders } from "./header_change.ts";

const separators = Array.from(tokenChars.keys(), (code) => String.fromCharCode(code)).filter(
  (char, code) => tokenChars[code] === 1 && /[^a-z\d-]/i.test(char),
);

/** Headers that spell `name` with each other separator that HTTP allows, in one place and in all. */
const forged = (name: string): string[] =>
  separators.flatMap((char) => [name.replace("-", () => char), "forged", name.split("-").join(char), "forged"]);

function forward(headers: readonly string[]): string[] {
  const client = { publicListener: { portText: "80", isSecure: false }, address: () => "192.0.2.7" };
  // Safe casts: only these members are read.
  return forwardedHeaders(client as Client, { authority: "shop.example", headers } as ClientRequest, () => "id");
}

test("no spelling of a header that the proxy sets reaches the app, and other headers do", () => {
  const sent = ["x-forwarded-for", "198.51.100.1", "x-forwarded-host", "claimed", "x.api_key", "key"];
  const expected = forward(sent);
  const own = expected.filter((name, at) => at % 2 === 0 && name !== "x.api_key");
  expect(own).toContain("x-real-ip");
  expect(expected).toContain("x.api_key");
  expect(forward([...sent, ...own.flatMap(forged)])).toEqual(expected);
});

test("no spelling of a header that a route sets or removes reaches the app, and other headers do", () => {
  const sent = [...forged("x-user-name"), ...forged("x-admin"), "x.api_key", "key"];
  const change = { set: [{ name: "X-User-Name", value: "ann" }], remove: ["X-Admin"] };
  expect(changeRequestHeaders(sent, change)).toEqual(["x.api_key", "key", "x-user-name", "ann"]);
});

test("a route that removes only another spelling keeps the header itself", () => {
  expect(changeRequestHeaders(["x-user", "ann", "x_user", "forged"], { remove: ["X_User"] })).toEqual([
    "x-user",
    "ann",
  ]);
});
