import { expect, test } from "bun:test";
import { proxyFor } from "./proxy_from_env.ts";

const bothProxies = { HTTP_PROXY: "http://plain:3128", HTTPS_PROXY: "secure:3128" };

test("the proxy is read from the environment variable for the URL's scheme", () => {
  expect(proxyFor("http://example.com/", bothProxies)).toBe("http://plain:3128");
  expect(proxyFor("https://example.com/", bothProxies)).toBe("http://secure:3128");
  expect(proxyFor("https://example.com/", { HTTP_PROXY: "http://plain:3128" })).toBeUndefined();
  expect(proxyFor("http://example.com/", { http_proxy: "http://small:1" })).toBe("http://small:1");
  expect(proxyFor("http://example.com/", { ...bothProxies, REQUEST_METHOD: "GET" })).toBeUndefined();
});

test.each(["http://localhost:8080/", "https://127.0.0.1:6443/", "https://127.3.2.1/", "https://[::1]:6443/"])(
  "%s is local and bypasses the proxy",
  (url) => expect(proxyFor(url, bothProxies)).toBeUndefined(),
);

test.each([
  ["*", "https://example.com/", true],
  ["example.com", "https://example.com/", true],
  ["example.com", "https://api.example.com/", true],
  ["example.com", "https://badexample.com/", false],
  [".example.com", "https://example.com/", false],
  ["*.example.com", "https://api.example.com/", true],
  ["a.test, Example.com", "https://example.com/", true],
  ["example.com:443", "https://example.com/", true],
  ["example.com:8443", "https://example.com/", false],
  ["192.0.2.0/24", "https://192.0.2.7:6443/", true],
  ["192.0.2.0/24", "https://198.51.100.7:6443/", false],
  ["192.0.2.7", "https://192.0.2.7:6443/", true],
  ["192.0.2.7:80", "https://192.0.2.7:6443/", false],
  ["2001:db8::/32", "https://[2001:db8::7]:6443/", true],
  ["2001:db8::7", "https://[2001:db8::7]:6443/", true],
  ["192.0.2.0/99,,nonsense/", "https://192.0.2.7/", false],
])("with NO_PROXY=%s, %s bypasses the proxy: %p", (NO_PROXY, url, isDirect) => {
  expect(proxyFor(url, { ...bothProxies, NO_PROXY }) === undefined).toBe(isDirect);
});
