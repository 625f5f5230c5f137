import { expect, test } from "bun:test";
import { isIdPrefixOf, normalizedName } from "./reference.ts";

test("every spelling of an official Docker Hub image has the same normalized name", () => {
  for (const host of ["", "docker.io/", "index.docker.io/"])
    for (const path of ["nginx", "library/nginx", "nginx:latest"])
      expect(normalizedName(host + path)).toBe("docker.io/library/nginx:latest");
});

test("the names of other images do not get the prefix library/", () => {
  expect(normalizedName("docker.io/acme/web:1")).toBe("docker.io/acme/web:1");
  expect(normalizedName("localhost:5000/web")).toBe("localhost:5000/web:latest");
});

test.each([
  ["0c", ["web:1"], true],
  ["sha256:0c", [], true],
  ["db", ["db:1"], true],
  ["db", ["db:latest"], false],
  ["web", ["web:latest"], false],
  ["0c".repeat(32), [], false],
  [`sha256:${"0c".repeat(32)}`, [], false],
])("%s finds an image with the tags %j only by the start of its ID: %p", (reference, tags, isPrefix) => {
  expect(isIdPrefixOf(reference, { tags })).toBe(isPrefix);
});
