import { type Random, uuid } from "../../../env/random.ts";
import type { CustomResourceDefinition } from "../../../kinds/apiextensions/definition_messages.ts";
import type { Converter } from "../../../kinds/custom/conversion.ts";
import type { KubeObject, Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import type { WebhookClient } from "../../webhook_client.ts";
import type { Fields } from "../object.ts";

const timeoutSeconds = 30;
/**
 * The maximum size of the objects in one request, in JSON characters. It is far below the size limit for webhook
 * responses, because conversion may make the objects larger.
 */
const maxBatchCharacters = 1 << 20;

type ReadonlyObject = DeepReadonly<KubeObject>;

/**
 * Returns a converter that calls the CRD's conversion webhook (ConversionReview, apiextensions.k8s.io/v1 or v1beta1),
 * or undefined if the strategy is None. The webhook's changes to metadata are ignored, except for labels and
 * annotations. The converter throws StatusError 500 on failure.
 */
export function createWebhookConverter(
  { spec }: Observed<CustomResourceDefinition>,
  client: WebhookClient,
  random: Random,
): Converter | undefined {
  const { webhook, strategy } = spec.conversion ?? {};
  const config = webhook?.clientConfig;
  const reviewVersion = webhook?.conversionReviewVersions.find((each) => each === "v1" || each === "v1beta1");
  if (strategy !== "Webhook" || config === undefined || reviewVersion === undefined) return undefined;
  const convert = async (objects: readonly ReadonlyObject[], desiredAPIVersion: string): Promise<ReadonlyObject[]> => {
    const uid = uuid(random);
    const apiVersion = `apiextensions.k8s.io/${reviewVersion}`;
    const review = { kind: "ConversionReview", apiVersion, request: { uid, desiredAPIVersion, objects } };
    const body = await client.post(config, review, timeoutSeconds);
    const converted = convertedObjects(body, reviewVersion === "v1" ? { apiVersion, uid } : undefined);
    if (converted.length !== objects.length)
      throw new InvalidConversionError(`returned ${converted.length} objects, expected ${objects.length}`);
    return objects.map((object, index) => validateConverted(object, converted[index], desiredAPIVersion, index));
  };
  return async (objects, apiVersion) => {
    const results: ReadonlyObject[] = [];
    for (const batch of batches(objects))
      try {
        results.push(...(await convert(batch, apiVersion)));
      } catch (error) {
        const { apiVersion: sourceVersion = "", kind = "" } = batch[0] ?? {};
        const reason = error instanceof Error ? error.message : String(error);
        const detail = error instanceof InvalidConversionError ? reason : `failed: ${reason}`;
        throw new StatusError(500, "", `conversion webhook for ${sourceVersion}, Kind=${kind} ${detail}`, {}, error);
      }
    return results;
  };
}

/** The webhook responded, but the converted objects are invalid. */
class InvalidConversionError extends Error {
  override readonly name = "InvalidConversionError";
}

function* batches(objects: readonly ReadonlyObject[]): Generator<readonly ReadonlyObject[]> {
  let batch: ReadonlyObject[] = [];
  let size = 0;
  for (const object of objects) {
    const length = stringifyJson(object).length;
    if (batch.length > 0 && size + length > maxBatchCharacters) {
      yield batch;
      batch = [];
      size = 0;
    }
    batch.push(object);
    size += length;
  }
  if (batch.length > 0) yield batch;
}

/** Extracts the converted objects from a webhook's response. `expected` has the values that a v1 response must echo. */
function convertedObjects(body: unknown, expected: { readonly apiVersion: string; readonly uid: string } | undefined) {
  const review: Fields = isRecord(body) ? body : {};
  const { response } = review;
  if (expected !== undefined && (review.apiVersion !== expected.apiVersion || review.kind !== "ConversionReview"))
    throw new Error(
      `expected webhook response of ${expected.apiVersion}, Kind=ConversionReview, got ${String(review.apiVersion ?? "")}, Kind=${String(review.kind ?? "")}`,
    );
  if (!isRecord(response)) throw new Error("no response provided");
  if (expected !== undefined && response.uid !== expected.uid)
    throw new Error(`expected response.uid="${expected.uid}", got ${JSON.stringify(response.uid ?? "")}`);
  const result: Fields = isRecord(response.result) ? response.result : {};
  if (result.status !== "Success")
    throw new Error(
      typeof result.message === "string" && result.message !== ""
        ? result.message
        : `response.result.status was '${String(result.status ?? "")}', not 'Success'`,
    );
  return Array.isArray(response.convertedObjects) ? (response.convertedObjects satisfies unknown[]) : [];
}

function validateConverted(before: ReadonlyObject, after: unknown, apiVersion: string, index: number): ReadonlyObject {
  const invalidObject = (why: string) =>
    new InvalidConversionError(`returned invalid converted object at index ${index}: ${why}`);
  if (!isRecord(after) || !isRecord(after.metadata)) throw invalidObject("it has no metadata");
  if (after.apiVersion !== apiVersion)
    throw invalidObject(`invalid groupVersion (expected ${apiVersion}, received ${String(after.apiVersion ?? "")})`);
  if (after.kind !== before.kind)
    throw invalidObject(`invalid kind (expected ${before.kind}, received ${String(after.kind ?? "")})`);
  const { metadata } = after;
  for (const field of ["name", "namespace", "uid"] as const) {
    const expected = before.metadata?.[field] ?? "";
    const actual = metadata[field] ?? "";
    if (expected !== actual)
      throw invalidObject(`must have the same ${field === "uid" ? "UID" : field}: ${expected} != ${String(actual)}`);
  }
  const labelsAndAnnotations: Record<string, Record<string, string>> = {};
  for (const field of ["labels", "annotations"] as const) {
    const values = metadata[field];
    if (values === undefined || values === null) continue;
    if (!isRecord(values) || Object.values(values).some((value) => typeof value !== "string"))
      throw new InvalidConversionError(
        `returned invalid metadata in object at index ${index}: ${field} must be strings`,
      );
    // Safe cast: the type was checked above.
    labelsAndAnnotations[field] = values as Record<string, string>;
  }
  const { labels: _labels, annotations: _annotations, ...originalMetadata } = before.metadata ?? {};
  return { ...after, apiVersion, kind: before.kind, metadata: { ...originalMetadata, ...labelsAndAnnotations } };
}
