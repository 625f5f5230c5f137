import { stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import type { AnyKind, CheckOptions, CheckResult, Kind, KubeObject } from "../kind.ts";
import { badRequest } from "../meta/status_error.ts";
import { canonicalMicroTime, canonicalTime, parseGoDurationMs, TimeError } from "../meta/timestamp.ts";
import { fieldType, type Infer, type Message, type Type } from "../schema.ts";
import { goFieldType, goType, shortName, zeroValueFactory } from "./go_type.ts";
import { isZero, omitsZero } from "./omitted_zeroes.ts";
import { canonicalQuantity, formatQuantity, parseQuantity, QuantityError } from "./quantity.ts";

/**
 * Thrown if a value has the wrong type. The client sees `message` after a prefix such as "cannot be handled as a Pod".
 */
export class TypeMismatch extends Error {
  override readonly name = "TypeMismatch";
}

/**
 * Checks untyped JSON against a message descriptor (the runtime description of a type, see ../schema.ts), with the same
 * behaviour as Kubernetes' decoder:
 * - a value of the wrong type is rejected with Go's error message;
 * - an unknown field is reported and dropped;
 * - a field whose feature gate is off is reported and dropped;
 * - null means absent, or the zero value inside a list or map;
 * - 0, false, "" and empty lists and maps are dropped wherever Go's `omitempty` would omit them;
 * - quantities and times are canonicalized, and a numeric quantity becomes a string;
 * - an absent required field gets its zero value, so that the result has the descriptor's type.
 *
 * The input is never modified. Unchanged parts are shared with the result, so a valid body is not copied.
 *
 * Throws TypeMismatch.
 */
export function checkMessage<M extends Message>(
  schema: M,
  value: unknown,
  options?: CheckOptions,
): CheckResult<Infer<M>> {
  const state = new CheckState(options?.fillRequired ?? true, options?.canonicalizeAllQuantities ?? false);
  state.keepDisabledFields = options?.keepDisabledFields ?? false;
  const object = checkerFor(schema).check(value, state, goType(schema));
  // Safe cast: each field was checked against the descriptor from which Infer derives the type, and absent required
  // fields were filled in. With `fillRequired: false`, the caller accepts a partial object.
  return {
    object: object as Infer<M>,
    problems: state.problems,
    ...(state.droppedFieldWarnings && { droppedFieldWarnings: state.droppedFieldWarnings }),
  };
}

/**
 * Checks untyped JSON against a kind's schema, and fills in a missing apiVersion or kind. Throws StatusError 400 on a
 * mismatch.
 */
export function checkObject<T extends KubeObject>(
  kind: Kind<T>,
  value: unknown,
  options?: CheckOptions,
): CheckResult<T> {
  const cannotHandleError = (detail: string) => {
    const givenKind = isRecord(value) && typeof value.kind === "string" && value.kind !== "" ? value.kind : kind.kind;
    return badRequest(`${givenKind} in version "${kind.version}" cannot be handled as a ${kind.kind}: ${detail}`);
  };
  let checked: CheckResult<unknown>;
  const input = options?.fillRequired === false ? value : withSpec(kind, value);
  try {
    checked = kind.check ? kind.check(input, options) : checkMessage(kind.schema, input, options);
  } catch (error) {
    if (error instanceof TypeMismatch) throw cannotHandleError(error.message);
    throw error;
  }
  // Safe cast: the object was checked against `kind.schema`, and defineKind infers `T` from that schema.
  let object = checked.object as T;
  const { apiVersion, kind: givenKind } = object;
  if (apiVersion !== undefined && apiVersion !== "" && apiVersion !== kind.apiVersion)
    throw badRequest(
      `the API version in the data (${apiVersion}) does not match the expected API version (${kind.apiVersion})`,
    );
  if (givenKind !== undefined && givenKind !== "" && givenKind !== kind.kind)
    throw cannotHandleError(`the kind in the data is ${givenKind}, but the request is for ${kind.plural}`);
  if (apiVersion !== kind.apiVersion || givenKind !== kind.kind)
    object = { ...object, apiVersion: kind.apiVersion, kind: kind.kind };
  return { ...checked, object };
}

/** Adds an empty spec if there is none. In Go a spec is a struct and always present, and defaults rely on that. */
function withSpec(kind: Pick<AnyKind, "schema" | "custom">, value: unknown): unknown {
  const missing = isRecord(value) && (value.spec === undefined || value.spec === null);
  return missing && kind.custom === undefined && kind.schema.fields.spec !== undefined ? { ...value, spec: {} } : value;
}

const problemLimit = 100;
/**
 * The maximum length of a field path in an error message. A path can contain a map key, which may be as long as the
 * request body.
 */
export const maxPathLength = 2048;

/**
 * The state of one check. Map keys in `path` are wrapped as `{ key }`, so that type errors can omit them as Go does.
 */
class CheckState {
  readonly problems: string[] = [];
  readonly path: (string | number | { readonly key: string })[] = [];
  readonly fillRequired: boolean;
  /** The Go struct name of the message that is currently being checked. */
  structName = "";
  keepDisabledFields = false;
  droppedFieldWarnings: string[] | undefined;

  readonly canonicalizeAllQuantities: boolean;

  constructor(fillRequired: boolean, canonicalizeAllQuantities: boolean) {
    this.fillRequired = fillRequired;
    this.canonicalizeAllQuantities = canonicalizeAllQuantities;
  }

  reportUnknownField(name: string): void {
    if (this.problems.length >= problemLimit) return;
    const problem = `unknown field ${JSON.stringify(this.#pathOf(name))}`;
    if (!this.problems.includes(problem)) this.problems.push(problem);
  }

  reportDisabledField(name: string, gate: string): void {
    this.droppedFieldWarnings ??= [];
    if (this.droppedFieldWarnings.length >= problemLimit) return;
    this.droppedFieldWarnings.push(
      `${this.#pathOf(name)} is ignored: its feature gate ${gate} is off, as in Kubernetes by default`,
    );
  }

  #pathOf(name: string): string {
    let text = "";
    for (const step of this.path) {
      if (typeof step === "number") text += `[${step}]`;
      else text += `${text === "" ? "" : "."}${typeof step === "string" ? step : step.key}`;
    }
    return truncate(text === "" ? name : `${text}.${name}`, maxPathLength);
  }

  mismatchError(value: unknown, goType: string, description = jsonTypeOf(value)): TypeMismatch {
    const fields = this.path.filter((step) => typeof step === "string").join(".");
    const target = fields === "" ? "Go value" : `Go struct field ${this.structName}.${fields}`;
    return new TypeMismatch(`json: cannot unmarshal ${description} into ${target} of type ${goType}`);
  }
}

/** Truncates client input before it is quoted in an error message. */
export function truncate(text: string, maxLength: number): string {
  return text.length > maxLength ? `${text.slice(0, maxLength)}...` : text;
}

function jsonTypeOf(value: unknown): string {
  if (Array.isArray(value)) return "array";
  if (typeof value === "boolean") return "bool";
  if (typeof value === "bigint") return "number";
  return typeof value;
}

/** Checks a value, and returns it or a normalized copy. `goType` names the expected type in errors. */
type Check = (value: unknown, state: CheckState, goType: string) => unknown;

interface FieldChecker {
  readonly check: Check;
  readonly goType: string;
  readonly omitsZero: boolean;
  readonly disabledGate: string | undefined;
}
interface MessageChecker {
  readonly check: Check;
}

/** Each message type's checker is built on first use, and cached. */
const checkerCache = new WeakMap<Message, MessageChecker>();

function checkerFor(message: Message): MessageChecker {
  const cached = checkerCache.get(message);
  if (cached !== undefined) return cached;
  const fields = new Map<string, FieldChecker>();
  const required: { readonly name: string; readonly zero: () => unknown; readonly checker: FieldChecker }[] = [];
  const structName = shortName(message);
  const checker: MessageChecker = {
    check: (value, state, goType) => checkFields(value, state, goType, structName, fields, required),
  };
  // Cache the checker before building its fields, because a message type may be recursive.
  checkerCache.set(message, checker);
  for (const [name, field] of Object.entries(message.fields)) {
    const type = fieldType(field);
    const fieldChecker: FieldChecker = {
      check: createCheck(type),
      goType: goFieldType(message, name, type),
      omitsZero: !field.required && omitsZero(message.name, name, type.type),
      disabledGate: field.options.disabledGate,
    };
    fields.set(name, fieldChecker);
    const zero = zeroValueFactory(message, name, field, type);
    if (zero !== undefined) required.push({ name, zero, checker: fieldChecker });
  }
  return checker;
}

function checkFields(
  value: unknown,
  state: CheckState,
  goType: string,
  structName: string,
  fields: ReadonlyMap<string, FieldChecker>,
  required: readonly { readonly name: string; readonly zero: () => unknown; readonly checker: FieldChecker }[],
): unknown {
  if (!isRecord(value)) throw state.mismatchError(value, goType);
  const outerStruct = state.structName;
  state.structName = structName;
  let copy: Record<string, unknown> | undefined;
  for (const name of Object.keys(value)) {
    const before = value[name];
    const field = fields.get(name);
    if (field === undefined || before === null || before === undefined) {
      if (field === undefined && before !== undefined) state.reportUnknownField(name);
      copy ??= { ...value };
      delete copy[name];
      continue;
    }
    state.path.push(name);
    const after = field.check(before, state, field.goType);
    state.path.pop();
    if (field.disabledGate !== undefined && !state.keepDisabledFields) {
      if (!(field.omitsZero && isZero(after))) state.reportDisabledField(name, field.disabledGate);
      copy ??= { ...value };
      delete copy[name];
    } else if (field.omitsZero && state.fillRequired && isZero(after)) {
      copy ??= { ...value };
      delete copy[name];
    } else if (after !== before) {
      copy ??= { ...value };
      copy[name] = after;
    }
  }
  if (state.fillRequired) {
    for (const { name, zero, checker } of required) {
      if (Object.hasOwn(value, name) && value[name] !== null && value[name] !== undefined) continue;
      copy ??= { ...value };
      copy[name] = checker.check(zero(), state, checker.goType);
    }
  }
  state.structName = outerStruct;
  return copy ?? value;
}

function createCheck(type: Type): Check {
  switch (type.type) {
    case "message":
      return checkerFor(type).check;
    case "list":
      return createListCheck(type.item);
    case "map":
      return createMapCheck(type.value);
    default:
      return scalarChecks[type.type];
  }
}

/** Returns the zero value that replaces null in a list or map, where an entry cannot be omitted. */
function nullReplacementOf(type: Type): unknown {
  switch (type.type) {
    case "message":
    case "map":
      return {};
    case "list":
      return [];
    case "string":
    case "bytes":
      return "";
    case "boolean":
      return false;
    case "quantity":
      return "0";
    case "any":
    case "json":
      return null;
    default:
      return 0;
  }
}

function createListCheck(item: Type): Check {
  const check = createCheck(item);
  return (value, state, goType) => {
    if (!Array.isArray(value)) throw state.mismatchError(value, goType);
    const itemType = goType.startsWith("[]") ? goType.slice(2) : goType;
    let copy: unknown[] | undefined;
    for (let index = 0; index < value.length; index++) {
      const before: unknown = value[index];
      state.path.push(index);
      const after = check(before === null || before === undefined ? nullReplacementOf(item) : before, state, itemType);
      state.path.pop();
      if (after !== before) {
        copy ??= [...value];
        copy[index] = after;
      }
    }
    return copy ?? value;
  };
}

function createMapCheck(valueType: Type): Check {
  const check = createCheck(valueType);
  return (value, state, goType) => {
    if (!isRecord(value)) throw state.mismatchError(value, goType);
    const itemType = goType.startsWith("map[string]")
      ? goType.slice("map[string]".length)
      : goType.endsWith("ResourceList")
        ? "resource.Quantity"
        : goType;
    let copy: Record<string, unknown> | undefined;
    for (const key of Object.keys(value)) {
      const before = value[key];
      if ((before === null || before === undefined) && (valueType.type === "time" || valueType.type === "microTime")) {
        // The zero time has no string form, so the entry is dropped.
        copy ??= { ...value };
        Reflect.deleteProperty(copy, key);
        continue;
      }
      state.path.push({ key });
      const after = check(
        before === null || before === undefined ? nullReplacementOf(valueType) : before,
        state,
        itemType,
      );
      state.path.pop();
      if (after !== before) {
        copy ??= { ...value };
        // A plain assignment would not work for the key "__proto__".
        Object.defineProperty(copy, key, { value: after, enumerable: true, configurable: true, writable: true });
      }
    }
    return copy ?? value;
  };
}

const bigintToNumber = (value: unknown) => (typeof value === "bigint" ? Number(value) : value);

function createIntegerCheck(minimum: number, maximum: number): Check {
  return (rawValue, state, goType) => {
    const value = bigintToNumber(rawValue);
    if (typeof value !== "number") throw state.mismatchError(value, goType);
    if (!Number.isInteger(value) || value < minimum || value > maximum)
      throw state.mismatchError(value, goType, `number ${JSON.stringify(value)}`);
    return value;
  };
}

const checkInt32 = createIntegerCheck(-(2 ** 31), 2 ** 31 - 1);
/**
 * Checks an int64 that was parsed as a JavaScript number. The upper bound is the largest double below 2^63. Valid
 * integers beyond 2^53 never get here, because the JSON parser returns them as bigints.
 */
const checkInt64Number = createIntegerCheck(-(2 ** 63), 2 ** 63 - 2 ** 10);
const checkInt64: Check = (value, state, goType) =>
  typeof value === "bigint" ? value : checkInt64Number(value, state, goType);

/**
 * Creates a check that requires a string and canonicalizes it. If `canonical` throws a TimeError or QuantityError, that
 * message is reported unchanged, as in Kubernetes.
 */
function createStringCheck(canonical: (text: string) => string): Check {
  return (value, state, goType) => {
    if (typeof value !== "string") throw state.mismatchError(value, goType);
    try {
      return canonical(value);
    } catch (error) {
      if (error instanceof TimeError || error instanceof QuantityError) throw new TypeMismatch(error.message);
      throw error;
    }
  };
}

const checkQuantityText = createStringCheck((text) => canonicalQuantity(text.trim()));
const checkReformattedQuantity = createStringCheck((text) => formatQuantity(parseQuantity(text.trim())));

const scalarChecks: Readonly<Record<Exclude<Type["type"], "message" | "list" | "map">, Check>> = {
  string(value, state, goType) {
    if (typeof value !== "string") throw state.mismatchError(value, goType);
    return value;
  },
  boolean(value, state, goType) {
    if (typeof value !== "boolean") throw state.mismatchError(value, goType);
    return value;
  },
  int32: checkInt32,
  int64: checkInt64,
  double(rawValue, state, goType) {
    const value = bigintToNumber(rawValue);
    if (typeof value !== "number") throw state.mismatchError(value, goType);
    return value;
  },
  bytes(value, state, goType) {
    if (typeof value !== "string") throw state.mismatchError(value, goType);
    return canonicalBase64(value);
  },
  quantity(value, state, goType) {
    // Convert a non-string value to its JSON text, because Go's decoder parses that text as the quantity.
    const text = typeof value === "string" ? value : stringifyJson(value);
    return state.canonicalizeAllQuantities
      ? checkReformattedQuantity(text, state, goType)
      : checkQuantityText(text, state, goType);
  },
  intOrString(value, state) {
    return typeof value === "string" ? value : checkInt32(value, state, "int32");
  },
  time: createStringCheck(canonicalTime),
  microTime: createStringCheck(canonicalMicroTime),
  duration(value, state, goType) {
    if (typeof value !== "string") throw state.mismatchError(value, goType);
    if (parseGoDurationMs(value) === undefined)
      throw new TypeMismatch(`time: invalid duration ${JSON.stringify(value)}`);
    return value;
  },
  fieldsV1(value, state, goType) {
    if (!isRecord(value)) throw state.mismatchError(value, goType);
    return value;
  },
  any: (value) => value,
  json: (value) => value,
};

const base64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** Validates base64 text and removes its line breaks, which Go's decoder allows. */
function canonicalBase64(value: string): string {
  const text = value.includes("\n") || value.includes("\r") ? value.replace(/[\r\n]/g, "") : value;
  if (text.length % 4 === 0 && base64.test(text)) return text;
  const illegalCharacter = /[^A-Za-z0-9+/]/.exec(text.replace(/={1,2}$/, ""));
  throw new TypeMismatch(
    `illegal base64 data at input byte ${illegalCharacter?.index ?? text.length - (text.length % 4)}`,
  );
}
