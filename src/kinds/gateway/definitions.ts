import { brotliDecompressSync } from "node:zlib";
import type { CustomResourceDefinition } from "../apiextensions/definition_messages.ts";
import type { Observed } from "../kind.ts";

type Definition = Observed<CustomResourceDefinition>;

/**
 * Loads the built-in Gateway API CRDs, which make the Gateway API available without any setup. If a user installs the
 * Gateway API CRDs with kubectl or a Helm chart, those replace the built-in CRDs without a conflict.
 *
 * scripts/gateway_definitions.ts generates definitions.json, which holds the compressed CRDs and records their source.
 */
export async function loadGatewayDefinitions(): Promise<readonly Definition[]> {
  const { default: packed } = await import("./definitions.json", { with: { type: "json" } });
  // Safe cast: the script generates this data from the published CRDs.
  const published = JSON.parse(
    new TextDecoder().decode(brotliDecompressSync(Buffer.from(packed.brotli, "base64"))),
  ) as readonly Pick<Definition, "metadata" | "spec">[];
  return published.map(({ metadata, spec }) => {
    // All versions have the same schema, so definitions.json stores it only in the first version.
    const [first] = spec.versions;
    return {
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata,
      spec: { ...spec, versions: spec.versions.map((version) => ({ ...version, schema: first?.schema })) },
      status: {
        acceptedNames: spec.names,
        conditions: [{ type: "Established", status: "True" }],
        storedVersions: spec.versions.filter(({ storage }) => storage).map(({ name }) => name),
      },
    };
  });
}
