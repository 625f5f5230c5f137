import { expect, test } from "bun:test";
import { maxRequestBytes } from "../../../../apps/deploy/protocol/protocol.ts";
import { filesToUpload } from "./upload.ts";

const project = [".env", ".gitignore", ".npmrc", "package.json", "secret.txt", "node_modules/a/index.js"];
const uploaded = async (paths: readonly string[]) =>
  (await filesToUpload(new Map(paths.map((path) => [path, new Blob(["secret.txt"])])))).kept.map(([path]) => path);

test("source code is uploaded without its ignored files, and a Compose project with them", async () => {
  expect(await uploaded(project)).toEqual([".gitignore", ".npmrc", "package.json"]);
  expect(await uploaded(["compose.yaml", ...project])).toEqual(["compose.yaml", ...project.slice(0, -1)]);
});

const upload = (texts: Record<string, string>) =>
  filesToUpload(new Map(Object.entries(texts).map(([path, text]) => [path, new Blob([text])])));

test("what is left out is named, and the Dockerfiles of libraries and of Quarkus are not the project's", async () => {
  const others = { "vendor/laravel/sail/Dockerfile": "", "vendor/a.php": "", "src/main/docker/Dockerfile.jvm": "" };
  const { kept, ignored } = await upload({ "composer.json": "{}", ".gitignore": "/vendor", ".env": "", ...others });
  expect(kept.map(([path]) => path)).toEqual(["composer.json", ".gitignore", "src/main/docker/Dockerfile.jvm"]);
  expect(ignored).toEqual([".env", "vendor"]);
});

test("Symfony's .env is uploaded, and its .env.local is not", async () => {
  const { ignored } = await upload({ "composer.json": '"symfony/framework-bundle"', ".env": "", ".env.local": "" });
  expect(ignored).toEqual([".env.local"]);
});

test("beside a Compose file, ignored libraries stay behind if they make the upload too large", async () => {
  const files = { "compose.yaml": "", ".gitignore": "/vendor\n.env", ".env": "" };
  expect((await upload({ ...files, "vendor/a": "" })).ignored).toEqual([]);
  expect((await upload({ ...files, "vendor/a": "a".repeat(maxRequestBytes) })).ignored).toEqual(["vendor"]);
});
