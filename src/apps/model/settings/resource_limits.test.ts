import { expect, test } from "bun:test";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { hasMemorySetting } from "../../../wherry_api/deploy/memory_setting.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { dockerfileComposeFile } from "../../compose/dockerfile_app.ts";
import { readProject } from "../../compose/project/project.ts";
import { generatedHeading } from "../../compose/source_code/generated_dockerfile.ts";
import { convertApp } from "../../load/read/convert.ts";
import type { LimitSettings } from "./resource_limits.ts";

async function convert(services: object, settings: LimitSettings, serverImages = {}) {
  const files = { readText: async () => undefined };
  const source = { path: "/shop/compose.yaml", text: JSON.stringify({ services }) };
  const project = await readProject([source], { environment: {}, profiles: [], envFiles: [], files });
  const earlier = { routes: [], dataSources: [], copiedMounts: [], serverImages };
  // Safe cast: these services mount no directory.
  const { objects, notes } = await convertApp(project, { files, directories: {} as never }, settings, { earlier });
  const limits = objects.flatMap(({ metadata, spec }) => {
    const template = Object(fieldOf(spec, "template") ?? fieldOf(spec, "jobTemplate", "spec", "template"));
    return listAt(template, "spec", "containers")
      .map(Object)
      .map(({ name, resources }) => [
        metadata.name,
        resources &&
          `${resources.limits?.memory}/${resources.requests.memory}${hasMemorySetting(template, name) ? " swaps" : ""}`,
      ]);
  });
  return { limits: Object.fromEntries(limits), notes: textsOf(notes).join("\n") };
}

test("a limit without a name skips the databases and the file's limits, and reaches commands", async () => {
  const services = {
    web: { image: "shop", "x-wherry-schedules": { tidy: "@daily tidy" } },
    migrate: { image: "postgres:17", command: "psql", restart: "no" },
    own: { image: "shop", mem_limit: "1g" },
    mongo: { image: "mongo:8" },
    inspected: { image: "custom" },
  };
  const { limits, notes } = await convert(services, { memory: { "*": "0.5g" } }, { inspected: "custom" });
  const limited = "512Mi/0 swaps";
  expect(limits).toEqual({ web: limited, "web-tidy": limited, migrate: limited, own: "1Gi/0" });
  for (const name of ["own", "mongo", "inspected"]) expect(notes).toContain(`leaves out ${name}`);
});

test("a named limit replaces the file's, and keeps its reservation", async () => {
  const services = { mail_worker: { image: "shop", mem_limit: "1g", mem_reservation: "128m" } };
  const { limits, notes } = await convert(services, { memory: { "mail-worker": "256M" } });
  expect(limits).toEqual({ "mail-worker": "256Mi/128Mi swaps" });
  expect(notes).toContain("replaces the Compose file's limit of 1Gi");
  expect(notes).not.toContain("cannot swap");
  await expect(convert(services, { memory: { mail_worker: "64M" } })).rejects.toThrow("reserves 128Mi");
  expect((await convert(services, { memory: { "*": "256M" } })).notes).toContain("leaves out mail-worker");
});

test.each<[string, Record<string, string>, object]>([
  ["node:24", {}, { NODE_OPTIONS: "--max-old-space-size=160" }],
  ["node:24", { NODE_OPTIONS: "--inspect" }, { NODE_OPTIONS: "--max-old-space-size=160 $NODE_OPTIONS" }],
  ["node:24\nENV NODE_OPTIONS=--inspect", {}, {}],
  ["golang:1.26\nFROM debian:13", {}, { GOMEMLIMIT: "230MiB", GOMAXPROCS: "2" }],
  ["golang:1.26", { GOMEMLIMIT: "off" }, { GOMEMLIMIT: null, GOMAXPROCS: "2" }],
  ["php:8.4\nENV WEB_CONCURRENCY=16", {}, { WEB_CONCURRENCY: "6" }],
  ["php:8.4\nENV WEB_CONCURRENCY=160", {}, {}],
  ["python:3.13", {}, {}],
])("the runtime of %j with %j follows the limits", (base, variables, expected) => {
  const dockerfile = { path: "/shop/Dockerfile", text: `${generatedHeading}\nFROM ${base}\n` };
  const app = { name: "shop", root: "/shop", dockerfile, variables };
  const environmentOf = (limits: LimitSettings) =>
    fieldOf(dockerfileComposeFile({ ...app, ...limits }), "services", "web", "environment");
  expect(environmentOf({ memory: { "*": "1G", web: "256M" }, cpus: { "*": "1.5" } })).toEqual(expected);
  expect(Object.keys(Object(environmentOf({})))).toEqual(Object.keys(variables));
});
