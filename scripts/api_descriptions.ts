/**
 * Generates the parts of the OpenAPI documents that the descriptors lack: `bun scripts/api_descriptions.ts`. These are
 * the descriptions, the allowed values and the required fields. The descriptions are stored compressed, because they
 * take a megabyte and only `kubectl explain` reads them.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync, constants } from "node:zlib";
import { allKinds } from "../src/kinds/all.ts";
import { reachableMessages } from "./kubernetes_api/gaps.ts";
import { loadPublished } from "./kubernetes_api/published.ts";

const { definitions, enums, release } = loadPublished();
const directory = join(import.meta.dirname, "../src/api/http/openapi");
const notice = (subject: string) =>
  `${subject} of the Kubernetes ${release.replace("v0", "1")} API, unchanged, from its OpenAPI definitions. ` +
  "Copyright The Kubernetes Authors. Licensed under the Apache License, Version 2.0 (see LICENSE).";

/** The descriptions by definition and field name. The key "" holds the description of the definition itself. */
const texts: Record<string, Record<string, string>> = {};
for (const [name, { description, properties = {} }] of Object.entries(definitions)) {
  const entries = [
    ["", description] as const,
    ...Object.entries(properties).map(([field, of]) => [field, of.description] as const),
  ];
  const described = entries.flatMap(([field, text]) => (text ? [[field, text] as const] : []));
  if (described.length > 0) texts[name] = Object.fromEntries(described);
}
const plain = Buffer.from(JSON.stringify(texts));
const packed = brotliCompressSync(plain, {
  params: {
    [constants.BROTLI_PARAM_QUALITY]: 11,
    [constants.BROTLI_PARAM_LGWIN]: 24,
    [constants.BROTLI_PARAM_SIZE_HINT]: plain.length,
  },
});
const descriptions = { notice: notice("Descriptions"), brotli: packed.toString("base64") };
writeFileSync(join(directory, "descriptions.json"), `${JSON.stringify(descriptions, undefined, 2)}\n`);

const served = new Set([...reachableMessages(allKinds)].map(({ name }) => name));
const isWanted = (name: string) => served.has(name) || !/\.v\d+(alpha|beta)\d+\.|List$/.test(name);
const values = Object.fromEntries(Object.entries(enums).filter(([name]) => name in definitions && isWanted(name)));
const required = Object.fromEntries(
  Object.entries(definitions).flatMap(([name, { required }]) => (required && isWanted(name) ? [[name, required]] : [])),
);
const constraints = { notice: notice("Allowed values and required fields"), values, required };
writeFileSync(join(directory, "values.json"), JSON.stringify(constraints));
console.log(`Wrote descriptions.json and values.json in ${directory}. Format them with Biome.`);
