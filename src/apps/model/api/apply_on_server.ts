import { query, type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../../client/rest/object.ts";
import { withExactImages } from "../objects/exact_images.ts";
import type { Manifest } from "../objects/manifest.ts";

interface ServerSideOptions {
  readonly manager: string | undefined;
  readonly fieldValidation?: string;
  /** Take ownership of fields that other managers own. */
  readonly force: boolean;
  /** Perform a dry run, which stores nothing. */
  readonly isDryRun: boolean;
}

/** Server-side apply (KEP-555): the server merges the object and records which manager owns each field. */
export async function serverSideApply(
  api: RestClient,
  { kind, namespace, name, object, exactImages }: Manifest,
  { manager = "kubectl", fieldValidation, force, isDryRun }: ServerSideOptions,
): Promise<AnyObject> {
  const queryParameters = { fieldManager: manager, fieldValidation, force, dryRun: isDryRun ? "All" : undefined };
  const live = exactImages && (await findObject(api, resourcePath(kind, namespace, name)));
  return anyObject(
    await api.json({
      method: "PATCH",
      path: resourcePath(kind, namespace, name),
      query: query(queryParameters),
      contentType: "application/apply-patch+yaml",
      body: withExactImages(object, exactImages, live),
    }),
  );
}
