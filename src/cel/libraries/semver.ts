import { traversalCost } from "../cost.ts";
import { Library } from "../functions.ts";
import { CelError, ObjectValue } from "../values.ts";

/** A semantic version, such as `semver("1.2.3-rc.1")`. */
export class VersionValue extends ObjectValue {
  readonly typeName = "kubernetes.Semver";
  /** The major, minor and patch numbers. */
  readonly numbers: readonly [bigint, bigint, bigint];
  readonly prerelease: readonly string[];
  constructor(numbers: readonly [bigint, bigint, bigint], pre: readonly string[]) {
    super();
    this.numbers = numbers;
    this.prerelease = pre;
  }
  equals(other: ObjectValue): boolean {
    return other instanceof VersionValue && compareVersions(this, other) === 0;
  }
}

const semverPattern =
  /^(0|[1-9]\d{0,18})\.(0|[1-9]\d{0,18})\.(0|[1-9]\d{0,18})(?:-((?:0|[1-9]\d*|\d*[A-Za-z-][0-9A-Za-z-]*)(?:\.(?:0|[1-9]\d*|\d*[A-Za-z-][0-9A-Za-z-]*))*))?(?:\+[0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*)?$/;

/** Normalizes a loosely written version. For example, "v1.02" becomes "1.2.0". */
function normalizeVersion(text: string): string {
  const match = /^v?(\d+)(?:\.(\d+))?(?:\.(\d+))?([-+][\s\S]*)?$/.exec(text);
  if (match === null) return text;
  const [, major = "0", minor = "0", patch = "0", rest = ""] = match;
  return `${[major, minor, patch].map((part) => part.replace(/^0+(?=\d)/, "")).join(".")}${rest}`;
}

function parseVersion(text: string, normalize: boolean): VersionValue | CelError {
  const match = semverPattern.exec(text.length > 1_000 ? "" : normalize ? normalizeVersion(text) : text);
  if (match === null)
    return new CelError(
      `Semver ${JSON.stringify(text)} parse error during conversion from string: ${/^[^.]*\.[^.]*\./.test(text) ? "not a semantic version" : "No Major.Minor.Patch elements found"}`,
    );
  const [, major = "0", minor = "0", patch = "0", pre = ""] = match;
  return new VersionValue([BigInt(major), BigInt(minor), BigInt(patch)], pre === "" ? [] : pre.split("."));
}

/** Compares two versions by the precedence rules in section 11 of semver.org. Build metadata is ignored. */
function compareVersions(a: VersionValue, b: VersionValue): number {
  for (const [at, number] of a.numbers.entries()) {
    const other = b.numbers[at] ?? 0n;
    if (number !== other) return number < other ? -1 : 1;
  }
  // A version without a prerelease part is greater than one with it.
  if (a.prerelease.length === 0 || b.prerelease.length === 0)
    return Math.sign(b.prerelease.length - a.prerelease.length);
  for (const [at, part] of a.prerelease.entries()) {
    const other = b.prerelease[at];
    if (other === undefined) return 1;
    if (part === other) continue;
    const isLeftNumeric = /^\d+$/.test(part);
    const isRightNumeric = /^\d+$/.test(other);
    if (isLeftNumeric && isRightNumeric) return BigInt(part) < BigInt(other) ? -1 : 1;
    if (isLeftNumeric !== isRightNumeric) return isLeftNumeric ? -1 : 1;
    return part < other ? -1 : 1;
  }
  return a.prerelease.length < b.prerelease.length ? -1 : 0;
}

export const versionLibrary = new Library()
  .add(
    "semver(string) -> kubernetes.Semver",
    (text: string) => parseVersion(text, /* normalize */ false),
    traversalCost(),
  )
  .add("semver(string, bool) -> kubernetes.Semver", parseVersion, traversalCost())
  .add(
    "isSemver(string) -> bool",
    (text: string) => parseVersion(text, /* normalize */ false) instanceof VersionValue,
    traversalCost(),
  )
  .add(
    "isSemver(string, bool) -> bool",
    (text: string, normalize: boolean) => parseVersion(text, normalize) instanceof VersionValue,
    traversalCost(),
  )
  .add("kubernetes.Semver.major() -> int", ({ numbers }: VersionValue) => numbers[0])
  .add("kubernetes.Semver.minor() -> int", ({ numbers }: VersionValue) => numbers[1])
  .add("kubernetes.Semver.patch() -> int", ({ numbers }: VersionValue) => numbers[2])
  .add("kubernetes.Semver.compareTo(kubernetes.Semver) -> int", (a: VersionValue, b: VersionValue) =>
    BigInt(compareVersions(a, b)),
  )
  .add(
    "kubernetes.Semver.isGreaterThan(kubernetes.Semver) -> bool",
    (a: VersionValue, b: VersionValue) => compareVersions(a, b) > 0,
  )
  .add(
    "kubernetes.Semver.isLessThan(kubernetes.Semver) -> bool",
    (a: VersionValue, b: VersionValue) => compareVersions(a, b) < 0,
  );
