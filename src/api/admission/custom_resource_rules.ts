import { customResourceDefinitionKind } from "../../kinds/apiextensions/custom_resource_definition.ts";
import type { CustomResourceDefinition } from "../../kinds/apiextensions/definition_messages.ts";
import { validateDefinition } from "../../kinds/apiextensions/definition_validation.ts";
import { needsCompiler } from "../../kinds/custom/compiler.ts";
import type { Observed } from "../../kinds/kind.ts";
import { invalid } from "../../kinds/meta/status_error.ts";
import { loadSchemaCompiler } from "../schema_compiler.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

/**
 * Validates the regular expressions and CEL rules in a CRD's schemas. The regular CRD validation cannot do this,
 * because it is synchronous, and the schema compiler is loaded asynchronously.
 */
export class CustomResourceRules implements AdmissionPlugin {
  readonly name = "CustomResourceRules";

  async validate({ kind, object, old, subresource, name }: AdmissionRequest): Promise<void> {
    if (kind !== customResourceDefinitionKind || object === undefined || subresource !== undefined) return;
    if (!needsCompiler(object.spec)) return;
    // Safe cast: both objects were already checked against the CRD kind's schema.
    const definition = object as unknown as CustomResourceDefinition;
    const oldDefinition = old as unknown as Observed<CustomResourceDefinition> | undefined;
    const errors = validateDefinition(definition, oldDefinition, await loadSchemaCompiler());
    if (errors.length > 0) throw invalid(kind, name || (object.metadata.name ?? ""), errors);
  }
}
