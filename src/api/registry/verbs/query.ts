import type { AnyKind } from "../../../kinds/kind.ts";
import { byteLength } from "../../../kinds/machinery/names.ts";
import { fieldMatcher, parseFieldSelector, requiredFieldValue } from "../../../kinds/meta/field_selector.ts";
import { labelMatcher, parseLabelSelector, SelectorError } from "../../../kinds/meta/label_selector.ts";
import { validateFieldManager } from "../../../kinds/meta/metadata_validation.ts";
import {
  badRequest,
  type FieldError,
  invalid,
  invalidValue,
  notSupportedValue,
} from "../../../kinds/meta/status_error.ts";
import type { StoredObject } from "../object.ts";
import { type IndexedTerm, indexedTermOf } from "../storage/field_index.ts";

export type Query = Readonly<Record<string, string>>;

/** Accepts the same true values as Go's strconv.ParseBool. */
export function isTrue(value: string | undefined): boolean {
  return value === "true" || value === "1" || value === "True" || value === "TRUE" || value === "t" || value === "T";
}

export interface WriteOptions {
  readonly dryRun: boolean;
  readonly fieldValidation: "Strict" | "Warn" | "Ignore";
  readonly fieldManager: string;
  /**
   * Set by the query parameter `restored=true`. The object comes from a backup, so it may violate validation rules that
   * are newer than the backup.
   */
  readonly isRestored?: boolean;
}

/**
 * Parses the query of a write request. `optionsKind` is CreateOptions, UpdateOptions or PatchOptions. It appears in
 * error messages, as in Kubernetes.
 */
export function parseWriteOptions(query: Query, optionsKind: string, userAgent: string | undefined): WriteOptions {
  const errors: FieldError[] = [];
  const dryRun = query.dryRun ?? "";
  if (dryRun !== "" && dryRun !== "All") errors.push(notSupportedValue("dryRun", dryRun, ["All"]));
  const mode = query.fieldValidation ?? "";
  if (mode !== "" && mode !== "Strict" && mode !== "Warn" && mode !== "Ignore")
    errors.push(notSupportedValue("fieldValidation", mode, ["Ignore", "Strict", "Warn"]));
  const manager = query.fieldManager ?? "";
  errors.push(...validateFieldManager(manager, "fieldManager"));
  if (errors.length > 0) throw invalid({ group: "meta.k8s.io", kind: optionsKind }, "", errors);
  return {
    dryRun: dryRun === "All",
    fieldValidation: mode === "Strict" || mode === "Ignore" ? mode : "Warn",
    fieldManager: manager === "" ? fieldManagerFromUserAgent(userAgent ?? "unknown") : manager,
    isRestored: query.restored === "true",
  };
}

/** The options in the form that an AdmissionReview uses. */
export function admissionOptions({
  dryRun,
  fieldManager,
  fieldValidation,
}: WriteOptions): Readonly<Record<string, unknown>> {
  return { ...(dryRun ? { dryRun: ["All"] } : {}), fieldManager, fieldValidation };
}

/** The printable characters of a User-Agent, truncated to the maximum length of a manager name. */
function fieldManagerFromUserAgent(userAgent: string): string {
  const printable = userAgent.replace(/\p{C}/gu, "");
  if (byteLength(printable) <= 128) return printable;
  let name = "";
  for (const char of printable) {
    if (byteLength(name + char) > 128) break;
    name += char;
  }
  return name;
}

/** The parsed selectors of a list or a watch. */
export interface Selection {
  /** The object name that the field selector requires, if any. */
  readonly name: string | undefined;
  /** True if there are no selectors, so that every object matches. */
  readonly matchesEverything: boolean;
  /** The term of the field selector that an index can look up, if there is such a term. */
  readonly indexedTerm: IndexedTerm | undefined;
  matches(object: StoredObject): boolean;
}

export function parseSelectors(kind: AnyKind, query: Query): Selection {
  const labelText = query.labelSelector ?? "";
  const fieldText = query.fieldSelector ?? "";
  try {
    const labels = parseLabelSelector(labelText);
    const fields = parseFieldSelector(fieldText);
    const matchesFields = fieldMatcher(kind, fields);
    const matchesLabels = labelMatcher(labels);
    const name = fields.find(({ field, operator }) => field === "metadata.name" && operator === "=")?.value;
    return {
      name,
      matchesEverything: labels.length === 0 && fields.length === 0,
      indexedTerm: indexedTermOf(kind, (field) => requiredFieldValue(fields, field)),
      matches: (object) => matchesLabels(object.metadata.labels) && matchesFields(object),
    };
  } catch (error) {
    if (error instanceof SelectorError) throw badRequest(error.message, error);
    throw error;
  }
}

/** Parses a revision parameter. Returns undefined if it is absent or empty. */
export function parseRevision(text: string | undefined, field = "resourceVersion"): number | undefined {
  if (text === undefined || text === "") return undefined;
  const revision = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(revision))
    throw invalid({ group: "meta.k8s.io", kind: "ListOptions" }, "", [
      invalidValue(field, text, "must be a number that the server returned"),
    ]);
  return revision;
}

/** Parses an integer parameter. Returns undefined if it is absent or empty. */
export function parseIntegerParameter(query: Query, name: string): number | undefined {
  const text = query[name];
  if (text === undefined || text === "") return undefined;
  if (!/^-?\d+$/.test(text))
    throw badRequest(`${name}: strconv.ParseInt: parsing ${JSON.stringify(text)}: invalid syntax`);
  return Number(text);
}
