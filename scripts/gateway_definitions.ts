/**
 * Generates the built-in Gateway API CRDs, which Wherry serves until a user installs others.
 * `bun scripts/gateway_definitions.ts DIR` reads config/crd/standard of sigs.k8s.io/gateway-api, and writes the CRDs
 * without their descriptions to src/kinds/gateway/.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { parse } from "yaml";

const target = join(import.meta.dirname, "../src/kinds/gateway/definitions.json");

/** The keys under `properties` are field names, so a "description" key there is kept. */
function withoutDescriptions(value: unknown, isNames = false): unknown {
  if (Array.isArray(value)) return value.map((one) => withoutDescriptions(one));
  if (typeof value !== "object" || value === null) return value;
  const kept = Object.entries(value).filter(([name]) => isNames || name !== "description");
  return Object.fromEntries(
    kept.map(([name, one]) => [name, name === "default" ? one : withoutDescriptions(one, name === "properties")]),
  );
}

const [directory] = process.argv.slice(2);
if (directory === undefined) throw new Error("Pass the path of the Gateway API's config/crd/standard directory");
const published = readdirSync(directory)
  .sort()
  .filter((file) => !file.includes("_vap_"))
  .map((file) => parse(readFileSync(join(directory, file), "utf8")));
const bundleVersion = published[0].metadata.annotations["gateway.networking.k8s.io/bundle-version"];
const definitions = published.map(({ metadata, spec }) => {
  const { versions: all, ...rest } = spec;
  const versions = all.filter(({ served }: { served: boolean }) => served);
  const schemas = new Set(
    versions.map(({ schema }: { schema: unknown }) => JSON.stringify(withoutDescriptions(schema))),
  );
  if (schemas.size > 1) throw new Error(`The served versions of ${metadata.name} have different schemas`);
  return {
    metadata: { name: metadata.name },
    spec: {
      ...rest,
      // All versions have the same schema, so only the first stores it.
      versions: versions.map(({ schema, ...version }: { schema: unknown }, index: number) => ({
        ...version,
        ...(index === 0 ? { schema: withoutDescriptions(schema) } : {}),
      })),
    },
  };
});
const notice = `Definitions of the Gateway API (standard channel, ${bundleVersion}), less their descriptions. Copyright The Kubernetes Authors. Licensed under the Apache License, Version 2.0 (see LICENSE).`;
const brotli = brotliCompressSync(JSON.stringify(definitions)).toString("base64");
writeFileSync(target, `${JSON.stringify({ notice, brotli }, undefined, 2)}\n`);
