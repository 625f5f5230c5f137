/** Builds the Go program in this directory, and runs it against Wherry's codecs and API server. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { z } from "zod";
import { findGo, runGo } from "../../scripts/kubernetes_api/go.ts";
import { verbsOf } from "../../src/api/http/api_resources.ts";
import { decodeObject } from "../../src/api/http/codec/body.ts";
import { encodeObject } from "../../src/api/http/codec/protobuf_encoder.ts";
import { schemaOf } from "../../src/api/http/codec/wire_kinds.ts";
import { testServer, token } from "../../src/api/http/http.test_support.ts";
import { TestCluster } from "../../src/api/registry/cluster.test_support.ts";
import { allKinds } from "../../src/kinds/all.ts";
import type { AnyKind } from "../../src/kinds/kind.ts";
import { checkMessage } from "../../src/kinds/machinery/check.ts";
import { KindRegistry } from "../../src/kinds/registry.ts";
import { must } from "../e2e/support/command.ts";

const Report = z.object({ fields: z.record(z.string(), z.number()), problems: z.array(z.string()) });
const Manifest = z.looseObject({ apiVersion: z.string(), kind: z.string() });
const kinds = new KindRegistry(allKinds);

/** Decodes, type-checks and encodes a body as the API server does, but keeps the fields of disabled features. */
async function echo(request: Request): Promise<Response> {
  const context = { kinds, contentType: request.headers.get("content-type"), expectedKind: "", findDuplicates: true };
  const { value } = decodeObject(await request.bytes(), context);
  const { apiVersion, kind } = Manifest.parse(value);
  const schema = schemaOf(kinds, apiVersion, kind);
  if (schema === undefined) return new Response("the kind is not served", { status: 404 });
  const { object, problems } = checkMessage(schema, value, { keepDisabledFields: true });
  if (problems.length > 0) return new Response(problems.join(", "), { status: 400 });
  return request.headers.get("accept")?.endsWith("json")
    ? Response.json(object)
    : new Response(encodeObject(kinds, object));
}

/** Starts an API server that has the prerequisites of the kind's example. */
async function serverFor(kind: AnyKind) {
  const name = [kind.plural, kind.version, kind.group].filter((part) => part !== "").join(".");
  const file = join(
    import.meta.dirname,
    "../../src/kinds/examples",
    kind.group.split(".")[0] || "core",
    `${name}.yaml`,
  );
  const documents = parseAllDocuments(readFileSync(file, "utf8")).map((document) => Manifest.parse(document.toJS()));
  const object = documents.pop();
  const cluster = await TestCluster.started();
  for (const one of documents) await cluster.create(kinds.byKind(one.apiVersion, one.kind)?.plural ?? "", one);
  const { plural, namespaced, status: hasStatus } = kind;
  return {
    example: { server: name, plural, namespaced, hasStatus, isStored: verbsOf(kind).includes("get"), object },
    api: testServer({ core: cluster.core, kinds: cluster.kinds }),
  };
}

describe.skipIf(findGo() === undefined)("with k8s.io/api and client-go (needs Go)", () => {
  let directory = "";
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "wherry-client-go-"));
    // The program runs for seconds, so optimisation and debug information would only lengthen a cold build.
    const fastBuild = ["-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"];
    runGo(["build", ...fastBuild, "-o", join(directory, "client_go"), "."], import.meta.dirname);
  }, 1_200_000);
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  async function run(mode: string, fetch: (request: Request) => Promise<Response>, ...args: string[]) {
    const server = Bun.serve({ hostname: "127.0.0.1", port: 0, idleTimeout: 120, fetch });
    try {
      const options = { timeoutMs: 600_000, env: { TOKEN: token } };
      const report = Report.parse(
        JSON.parse(await must(join(directory, "client_go"), [mode, server.url.origin, ...args], options)),
      );
      const counts = Object.values(report.fields);
      console.log(`${mode}: ${counts.reduce((sum, count) => sum + count, 0)} fields of ${counts.length} kinds`);
      return report;
    } finally {
      await server.stop(true);
    }
  }

  test("every field of every stable kind survives JSON and protobuf, in both directions", async () => {
    const { fields, problems } = await run("codec", echo);
    expect(problems).toEqual([]);
    expect(Object.keys(fields)).toEqual(
      expect.arrayContaining(allKinds.map((kind) => `${kind.apiVersion} ${kind.kind}`)),
    );
    expect(fields["v1 Pod"]).toBeGreaterThan(1000);
  }, 600_000);

  test("every field that the API server accepts is returned, or is dropped with a warning", async () => {
    const servers = await Promise.all(allKinds.filter((kind) => verbsOf(kind).includes("create")).map(serverFor));
    const examples = join(directory, "examples.json");
    writeFileSync(examples, JSON.stringify(servers.map(({ example }) => example)));
    const route = async (request: Request) => {
      const { pathname, search } = new URL(request.url);
      const [, name, ...path] = pathname.split("/");
      const { api } = servers.find(({ example }) => example.server === name) ?? {};
      const { method, headers, body, signal } = request;
      return (
        api?.fetchWithoutCredentials(`/${path.join("/")}${search}`, { method, headers, body, signal }) ??
        Response.error()
      );
    };
    const { fields, problems } = await run("server", route, examples);
    expect(problems).toEqual([]);
    expect(Object.keys(fields)).toHaveLength(servers.length);
    expect(fields["v1 Pod"]).toBeGreaterThan(400);
  }, 600_000);
});
