import { expect, test } from "bun:test";
import type { DeployInput } from "../../model/deploy_input.ts";
import { developmentSignOf } from "./development_file.ts";
import { selectInput } from "./select.ts";

const db = (port: string) => `db: {image: a, ports: [${port}]}`;

test.each<[string, Partial<DeployInput>, boolean]>([
  [db("5432:5432"), {}, true],
  [db("9000:9000"), {}, true],
  [db(""), { host: "a.test" }, true],
  [`web: {build: .}, ${db("{published: 5433, target: 5432}")}`, {}, false],
  [`web: {build: .}, ${db("{host_ip: 0.0.0.0, published: 5433, target: 5432}")}`, {}, true],
  [`web: {build: .}, ${db("5672:5672")}`, {}, true],
  [`web: {build: ., ports: [80:80]}, ${db("127.0.0.1:5432:5432")}`, { host: "a.test" }, false],
  [db("5432:5432"), { paths: ["compose.yaml"] }, false],
  [db("5432:5432"), { paths: ["Dockerfile"] }, false],
  [db("5432:5432"), { type: "compose" }, false],
])("%s beside a Dockerfile, with %j, needs a choice: %p", (services, input, isAmbiguous) => {
  const texts = Object.entries({ Dockerfile: "FROM a", "compose.yaml": `services: {${services}}` });
  const files = new Map(texts.map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  expect(selectInput({ files, ...input }).ambiguity !== undefined).toBe(isAmbiguous);
});

test.each([
  ["5432:5432", false],
  ["$PORT:$PORT", false],
  ["$MAPPING", false],
  ["0.0.0.0:5432:5432", true],
  ["[::]:$PORT:$PORT", true],
  ["127.0.0.1:$PORT:$PORT", false],
])("a database with the port %s needs a choice: %p", (port, needsChoice) => {
  const services = { web: { build: ".", ports: ["$PORT:$PORT"] }, db: { image: "postgres:$VERSION", ports: [port] } };
  expect(developmentSignOf([JSON.stringify({ services })], true) !== undefined).toBe(needsChoice);
});

test.each(["include: [db.yaml]", "services: {db: {extends: {file: db.yaml, service: db}}}"])(
  "%s needs a choice",
  (text) => {
    expect(developmentSignOf([text], false)).toContain("other files");
  },
);
