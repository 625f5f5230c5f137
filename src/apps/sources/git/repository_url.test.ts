import { expect, test } from "bun:test";
import { isForbiddenAddress, parseRepositoryUrl } from "./repository_url.ts";

test.each([
  ["https://Git.Example.com/team/shop.git", "https", "git.example.com", 443],
  ["http://192.0.2.1:3000/shop", "http", "192.0.2.1", 3000],
  ["git://[2001:db8::1]/shop.git", "git", "2001:db8::1", 9418],
  ["ssh://git@example.com:2222/~ada/shop.git", "ssh", "example.com", 2222],
  ["git@example.com:team/shop.git", "ssh", "example.com", 22],
])("%s is accepted", (url, transport, host, port) => {
  expect(parseRepositoryUrl(url)).toMatchObject({ transport, host, port });
});

test.each([
  "",
  "/srv/shop.git",
  "../shop",
  "file:///srv/shop.git",
  "ext::true",
  "fd::3",
  "ftp://example.com/shop.git",
  "--upload-pack=true",
  "ssh://-oUser=x/shop",
  "ssh://git@-oUser=x/shop",
  "git@example.com:-shop",
  "ssh://example.com/shop",
  "https://example.com",
  "https://example.com:70000/shop",
  "https://example.com\\@example.org/shop",
  "https://example.com/shop?service=x",
  "https://example.com/shop#main",
  "https://example.com/shop\n",
  "git://example.com/shop%0d%0aline",
])("%j is rejected", (url) => {
  expect(() => parseRepositoryUrl(url)).toThrow("the repository URL is not valid");
});

test.each(["https://ada:hunter2@example.com/a", "https://hunter2@example.com/a", "ssh://git:hunter2@example.com/a"])(
  "rejects the credentials in %s without echoing them in the error",
  (url) => {
    expect(() => parseRepositoryUrl(url)).toThrow("it contains credentials");
    expect(() => parseRepositoryUrl(url)).not.toThrow("hunter2");
  },
);

test("link-local and reserved addresses are forbidden in every notation", () => {
  const linkLocal = ["169.254.1.2", "::ffff:169.254.1.2", "::ffff:a9fe:102", "64:ff9b::a9fe:102", "fe80::1", "febf::1"];
  const reserved = ["0.0.0.0", "::", "224.0.0.1", "255.255.255.255", "ff02::1", "fe80::1%eth0", "not an address"];
  expect([...linkLocal, ...reserved].filter((address) => !isForbiddenAddress(address))).toEqual([]);
  const allowed = ["127.0.0.1", "::1", "10.0.0.5", "169.253.255.255", "192.0.2.1", "2001:db8::1", "fd12::1"];
  expect(allowed.filter(isForbiddenAddress)).toEqual([]);
});
