import { expect, test } from "bun:test";
import { parseResourcePath } from "./request_info.ts";

const defaults = {
  namespace: undefined,
  name: undefined,
  subresource: undefined,
  trailingPath: "",
  isLegacyWatch: false,
};

test.each([
  ["/api/v1/pods", { group: "", version: "v1", plural: "pods", ...defaults }],
  [
    "/api/v1/namespaces/a/pods/b/log",
    { ...defaults, group: "", version: "v1", plural: "pods", namespace: "a", name: "b", subresource: "log" },
  ],
  ["/api/v1/namespaces", { group: "", version: "v1", plural: "namespaces", ...defaults }],
  ["/api/v1/namespaces/a", { group: "", version: "v1", plural: "namespaces", ...defaults, name: "a" }],
  [
    "/api/v1/namespaces/a/finalize",
    { group: "", version: "v1", plural: "namespaces", ...defaults, name: "a", subresource: "finalize" },
  ],
  [
    "/apis/apps/v1/namespaces/a/deployments",
    { group: "apps", version: "v1", plural: "deployments", ...defaults, namespace: "a" },
  ],
  [
    "/api/v1/watch/namespaces/a/pods/b",
    { ...defaults, group: "", version: "v1", plural: "pods", namespace: "a", name: "b", isLegacyWatch: true },
  ],
  [
    "/api/v1/namespaces/a/pods/b/proxy/x/y%20z",
    {
      ...defaults,
      group: "",
      version: "v1",
      plural: "pods",
      namespace: "a",
      name: "b",
      subresource: "proxy",
      trailingPath: "x/y z",
    },
  ],
])("%s is parsed", (path, expected) => {
  expect(parseResourcePath(path)).toEqual(expected);
});

test.each(["/", "/api", "/api/v1", "/apis/apps", "/apis/apps/v1", "/api/v1/pods/%zz", "/else/v1/pods"])(
  "%s is not a resource path",
  (path) => {
    expect(parseResourcePath(path)).toBeUndefined();
  },
);
