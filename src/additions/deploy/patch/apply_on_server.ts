import { query, type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import type { Manifest } from "../manifest.ts";

interface ServerSideOptions {
  readonly manager: string | undefined;
  readonly fieldValidation?: string;
  /** Take ownership of fields that other managers own. */
  readonly force: boolean;
  /** Perform a dry run, which stores nothing. */
  readonly isDry: boolean;
}

/** Server-side apply (KEP-555): the server merges the object and records which manager owns each field. */
export async function serverSideApply(
  api: RestClient,
  { kind, namespace, name, object }: Manifest,
  { manager = "kubectl", fieldValidation, force, isDry }: ServerSideOptions,
): Promise<AnyObject> {
  const search = { fieldManager: manager, fieldValidation, force, dryRun: isDry ? "All" : undefined };
  return anyObject(
    await api.json({
      method: "PATCH",
      path: resourcePath(kind, namespace, name),
      query: query(search),
      contentType: "application/apply-patch+yaml",
      body: object,
    }),
  );
}
