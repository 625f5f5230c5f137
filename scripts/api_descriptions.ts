/**
 * Generates the OpenAPI field descriptions from the published definitions: `bun scripts/api_descriptions.ts [--data
 * DIR]`. They are stored compressed, because they take a megabyte and only `kubectl explain` reads them.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { brotliCompressSync, constants } from "node:zlib";
import { z } from "zod";

const { values } = parseArgs({ options: { data: { type: "string", default: "../shared/data" } } });
const Described = z.object({ description: z.string().optional() });
const Definitions = z.object({
  definitions: z.record(z.string(), Described.extend({ properties: z.record(z.string(), Described).optional() })),
});
const source = join(values.data, "kubernetes-openapi-1.35.json");
const { definitions } = Definitions.parse(JSON.parse(readFileSync(source, "utf8")));

/** By definition: its own text under "", those of its fields under their names. */
const texts: Record<string, Record<string, string>> = {};
for (const [name, { description, properties = {} }] of Object.entries(definitions)) {
  const entries = [
    ["", description] as const,
    ...Object.entries(properties).map(([field, of]) => [field, of.description] as const),
  ];
  const said = entries.flatMap(([field, text]) => (text ? [[field, text] as const] : []));
  if (said.length > 0) texts[name] = Object.fromEntries(said);
}
const plain = Buffer.from(JSON.stringify(texts));
const packed = brotliCompressSync(plain, {
  params: {
    [constants.BROTLI_PARAM_QUALITY]: 11,
    [constants.BROTLI_PARAM_LGWIN]: 24,
    [constants.BROTLI_PARAM_SIZE_HINT]: plain.length,
  },
});
const file = join(import.meta.dirname, "../src/api/http/openapi/descriptions.json");
const notice =
  "Descriptions of the Kubernetes 1.35 API, unchanged, out of its published OpenAPI definitions. Copyright The Kubernetes Authors. Licensed under the Apache License, Version 2.0 (see LICENSE).";
writeFileSync(file, `${JSON.stringify({ notice, brotli: packed.toString("base64") }, undefined, 2)}\n`);
console.log(`${file}: ${plain.length} bytes, compressed to ${packed.length}`);
