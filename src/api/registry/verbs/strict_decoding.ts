import { isRecord } from "../../../lib/record.ts";

/** The error message for strict field validation, in Kubernetes' format. */
export function strictDecodingError(
  body: unknown,
  /** The decoder's messages about duplicate keys. Each message names a field path (JSON) or a line (YAML). */
  decodeProblems: readonly string[],
  /** The messages about unknown fields. */
  unknownFields: readonly string[],
): string {
  const isYaml = decodeProblems.some((problem) => problem.startsWith("line "));
  const messages = isYaml
    ? [yamlDuplicateKeyError(decodeProblems), ...unknownFields]
    : sortByPosition(body, [...decodeProblems, ...unknownFields]);
  return `strict decoding error: ${messages.join(", ")}`;
}

/** Combines duplicate YAML keys into one error, as Go's decoder does. */
export function yamlDuplicateKeyError(decodeProblems: readonly string[]): string {
  return `yaml: unmarshal errors:\n${decodeProblems.map((problem) => `  ${problem}`).join("\n")}`;
}

/** Sorts problems such as `unknown field "spec.b"` by the position of the field in the body. */
function sortByPosition(body: unknown, problems: readonly string[]): string[] {
  const positions = new KeyPositions();
  const positioned = problems.map((problem) => {
    const quoted = /"(?:[^"\\]|\\.)*"/.exec(problem)?.[0];
    return { problem, position: quoted === undefined ? [] : positions.find(body, String(JSON.parse(quoted))) };
  });
  return positioned.sort((a, b) => compare(a.position, b.position)).map(({ problem }) => problem);
}

function compare(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((position, depth) => position !== b[depth]);
  return at < 0 ? a.length - b.length : (a[at] ?? 0) - (b[at] ?? -1);
}

/** Finds the positions of fields in a body. Each object's keys are indexed only once. */
class KeyPositions {
  readonly #positionsByObject = new WeakMap<object, ReadonlyMap<string, number>>();

  /**
   * Returns the index of each path segment within its parent. For example, `spec.ports[1]` gives [2, 0, 1] if `spec` is
   * the third key of `value` and `ports` is the first key of `spec`. A key may contain dots.
   */
  find(value: unknown, path: string): number[] {
    if (path === "") return [];
    if (Array.isArray(value)) {
      const [indexPrefix = "", index = "0"] = /^\[(\d+)\]\.?/.exec(path) ?? [];
      return indexPrefix === ""
        ? []
        : [Number(index), ...this.find(value[Number(index)], path.slice(indexPrefix.length))];
    }
    if (!isRecord(value)) return [];
    const positions = this.#positionsIn(value);
    for (const { index: end } of path.matchAll(/[.[]|$/g)) {
      const key = path.slice(0, end);
      const at = positions.get(key);
      if (at !== undefined) return [at, ...this.find(value[key], path.slice(path[end] === "." ? end + 1 : end))];
    }
    return [];
  }

  #positionsIn(object: object): ReadonlyMap<string, number> {
    const cachedPositions = this.#positionsByObject.get(object);
    if (cachedPositions) return cachedPositions;
    const positions = new Map(Object.keys(object).map((key, at) => [key, at]));
    this.#positionsByObject.set(object, positions);
    return positions;
  }
}
