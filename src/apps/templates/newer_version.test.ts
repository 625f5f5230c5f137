import { expect, test } from "bun:test";
import { movedToTemplate } from "./newer_version.ts";

const files = (web: string, db: string) => [
  {
    path: "compose.yaml",
    text: `# wherry-template: a\nservices:\n  web:\n    image: ${web}\n  db:\n    image: '${db}'\n`,
  },
];

test.each([
  ["postgres:15", "postgres:17", "postgres:15"],
  ["postgres:15.2", "postgres:15-alpine", "postgres:15-alpine"],
  ["mariadb:10", "docker.io/library/mariadb", "mariadb:10"],
  ["pgvector/pgvector:0.8-pg16", "pgvector/pgvector:0.8-pg17", "pgvector/pgvector:0.8-pg16"],
  ["mongo-express:1", "mongo-express:2", "mongo-express:2"],
])("an app with %s, whose template has moved to %s, gets %s", (saved, offered, expected) => {
  const moved = movedToTemplate(files("web:1", saved), files("web:2", offered));
  expect(moved).toMatchObject({ files: files("web:2", expected), replacesFiles: true });
  expect(moved.notes).toHaveLength(offered === expected ? 0 : 1);
  expect(movedToTemplate(moved.files, files("web:2", offered)).replacesFiles).toBe(false);
});
