import { expect, test } from "bun:test";
import { type DockerfileApp, dockerfileProject } from "./dockerfile_app.ts";

const dockerfile = { path: "/shop/Dockerfile", text: "FROM php\n" };
const laravel = { name: "shop", root: "/shop", dockerfile, hasArtisan: true, volumes: { "/app/storage": "storage" } };

test.each<[Partial<DockerfileApp>, boolean]>([
  [{}, true],
  [{ hasArtisan: false }, false],
  [{ volumes: { "/app/storage/app": "storage" } }, false],
  [{ variables: { VIEW_COMPILED_PATH: "/tmp" } }, false],
  [{ dockerfile: { ...dockerfile, text: "FROM php\nENV VIEW_COMPILED_PATH=/tmp\n" } }, false],
])("Laravel with its own Dockerfile and %j is warned of compiled views in a volume: %p", async (changes, isWarned) => {
  const { notes = [] } = await dockerfileProject({ ...laravel, ...changes });
  expect(notes.some(({ code }) => code === "CompiledViewsInVolume")).toBe(isWarned);
});
