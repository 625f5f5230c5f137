import { expect, test } from "bun:test";
import { defaultSettings, type SourceChange } from "./definition/source.ts";
import { withChange } from "./definition_change.ts";

const spec = { ...defaultSettings, url: "https://git.test/shop.git" };
const storedCredentials = { username: "ada", token: "old" };
const existingDefinition = {
  version: 1 as const,
  namespace: "shop",
  user: { name: "ada", groups: [] },
  spec,
  variables: {},
};
const credentialsAfter = (change: SourceChange) =>
  withChange({ ...existingDefinition, credentials: storedCredentials }, change).credentials;

test("keeps the credentials if the new repository URL is on the same server", () => {
  expect(credentialsAfter({ url: "https://GIT.test:443/store.git" })).toEqual(storedCredentials);
});

test.each(["https://other.test/shop.git", "https://git.test:8443/shop.git", "http://git.test/shop.git"])(
  "does not send stored credentials to %s without confirmation",
  (url) => {
    expect(() => credentialsAfter({ url })).toThrow("--keep-credentials");
    expect(() => credentialsAfter({ url, credentials: { username: "bob" } })).toThrow("--keep-credentials");
    expect(credentialsAfter({ url, keepCredentials: true })).toEqual(storedCredentials);
    expect(credentialsAfter({ url, keepCredentials: false })).toEqual({});
    expect(credentialsAfter({ url, credentials: { token: "new" } })).toEqual({ token: "new" });
  },
);
