import { expect, test } from "bun:test";
import { normalizedName } from "./reference.ts";

test("every spelling of an official Docker Hub image has the same normalized name", () => {
  for (const host of ["", "docker.io/", "index.docker.io/"])
    for (const path of ["nginx", "library/nginx", "nginx:latest"])
      expect(normalizedName(host + path)).toBe("docker.io/library/nginx:latest");
});

test("the names of other images do not get the prefix library/", () => {
  expect(normalizedName("docker.io/acme/web:1")).toBe("docker.io/acme/web:1");
  expect(normalizedName("localhost:5000/web")).toBe("localhost:5000/web:latest");
});
