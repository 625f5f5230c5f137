/**
 * Generates the built-in Gateway API CRDs, which Wherry serves until a user installs others. `bun
 * scripts/gateway_definitions.ts DIR` reads config/crd/standard of sigs.k8s.io/gateway-api, and writes the CRDs without
 * their descriptions to src/kinds/gateway/.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { parse } from "yaml";

const plurals = ["gatewayclasses", "gateways", "grpcroutes", "httproutes", "referencegrants"];
const target = join(import.meta.dirname, "../src/kinds/gateway/definitions.json");

/** Below `properties` a name is a field's, also where it is "description". */
function withoutDescriptions(value: unknown, isNames = false): unknown {
  if (Array.isArray(value)) return value.map((one) => withoutDescriptions(one));
  if (typeof value !== "object" || value === null) return value;
  const kept = Object.entries(value).filter(([name]) => isNames || name !== "description");
  return Object.fromEntries(
    kept.map(([name, one]) => [name, name === "default" ? one : withoutDescriptions(one, name === "properties")]),
  );
}

const [folder] = process.argv.slice(2);
if (folder === undefined) throw new Error("Pass the path of the Gateway API's config/crd/standard directory");
const definitions = plurals.map((plural) => {
  const { metadata, spec } = parse(readFileSync(join(folder, `gateway.networking.k8s.io_${plural}.yaml`), "utf8"));
  const { versions, ...rest } = spec;
  return {
    metadata: { name: metadata.name },
    spec: {
      ...rest,
      // Versions differ in nothing but their names: one schema is kept.
      versions: versions.map(({ schema, ...version }: { schema: unknown }, index: number) => ({
        ...version,
        ...(index === 0 ? { schema: withoutDescriptions(schema) } : {}),
      })),
    },
  };
});
const notice =
  "Definitions of the Gateway API (standard channel, v1.6), less their descriptions. Copyright The Kubernetes Authors. Licensed under the Apache License, Version 2.0 (see LICENSE).";
const brotli = brotliCompressSync(JSON.stringify(definitions)).toString("base64");
writeFileSync(target, `${JSON.stringify({ notice, brotli }, undefined, 2)}\n`);
