import { expect, test } from "bun:test";
import { loginUrlOf } from "./login.ts";

const host = "wiki.ip-192-0-2-1.sslip.io";

test.each<[string | undefined, Record<string, string>, string]>([
  [undefined, {}, "https"],
  ["off", {}, "http"],
  ["off", { "*": "login" }, "https"],
  ["off", { [host]: "login" }, "https"],
  ["off", { "other.test": "login" }, "http"],
])("with the redirect %p and the passwords %j, the login's address has %s", (redirect, passwords, scheme) => {
  expect(loginUrlOf("", host, redirect, passwords)).toBe(`${scheme}://${host}`);
});
