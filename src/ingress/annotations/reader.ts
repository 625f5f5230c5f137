import { nginxPrefix } from "../ingress_classes.ts";
import { canonicalName, classify, legacyPrefix } from "./catalog.ts";

/**
 * An Ingress with an access-control annotation that Wherry cannot enforce normally returns 503. If the user lists that
 * annotation in this "waiver" annotation, the Ingress is served without the check.
 */
export const waiverAnnotation = "wherry.io/serve-without";

/**
 * The annotations that were not applied. Each entry is an annotation's key, followed by the reason in parentheses if
 * there is one.
 */
export interface UnappliedSummary {
  /** Annotations that have no effect. */
  readonly ignored: readonly string[];
  /** Annotations that restrict access and cannot be enforced. */
  readonly unenforcedAccessRules: readonly string[];
  /** Annotations that restrict access and cannot be enforced, but that the user has listed in `waiverAnnotation`. */
  readonly waived: readonly string[];
}

export interface UnappliedAnnotation {
  readonly key: string;
  /** Whether the annotation restricts access. */
  readonly restrictsAccess: boolean;
  readonly reason: string | undefined;
}

const describeUnapplied = ({ key, reason }: UnappliedAnnotation) => (reason === undefined ? key : `${key} (${reason})`);

/** Whether `waiver` (the value of the waiver annotation) lists `key`, with or without the key's prefix. */
export function isWaived(key: string, waiver = ""): boolean {
  const name = key.toLowerCase();
  return waiver.split(/[\s,]+/).some((listed) => [name, name.split("/")[1]].includes(listed.toLowerCase()));
}

/**
 * Reads one object's annotations, and tracks which of them the parsers have consumed with `take`. `summarizeUnapplied`
 * then lists the annotations that had no effect. The methods accept a full key, or a short name without a dot, such as
 * "auth-url". A short name refers to the ingress-nginx annotation, or to another controller's equivalent.
 */
export class Annotations {
  readonly #values: Readonly<Record<string, string>>;
  /**
   * The annotation keys for each name. A name has several keys if the object sets equivalent annotations of several
   * controllers. The first key takes precedence.
   */
  readonly #keysByName = new Map<string, string[]>();
  readonly #unconsumedKeys = new Set<string>();
  readonly #rejectedByParsers: UnappliedAnnotation[] = [];

  constructor(annotations: Readonly<Record<string, string>>) {
    this.#values = annotations;
    const nginxFirst = (a: string, b: string) => Number(b.startsWith(nginxPrefix)) - Number(a.startsWith(nginxPrefix));
    for (const key of Object.keys(annotations).sort().sort(nginxFirst)) {
      const classification = classify(key);
      // Many charts set each ingress-nginx annotation twice, under the current and the old prefix. Skip the old copy.
      const isRepeated = key.startsWith(legacyPrefix) && annotations[`nginx.${key}`] === annotations[key];
      if (classification === undefined || isRepeated) continue;
      const name = classification.sameAs ?? canonicalName(key).replace(nginxPrefix, "");
      this.#keysByName.set(name, [...(this.#keysByName.get(name) ?? []), key]);
      this.#unconsumedKeys.add(key);
    }
  }

  /** Whether the annotation is present, even with an empty value. */
  has(name: string): boolean {
    return this.#keysByName.has(name);
  }

  /** The names of all annotations, in the form that the other methods accept. */
  names(): string[] {
    return [...this.#keysByName.keys()];
  }

  /** Returns the value without consuming the annotation. An empty value is returned as undefined. */
  peek(name: string): string | undefined {
    // The parsers ask for about a hundred names, so an absent one must be cheap.
    const key = this.#keysByName.get(name)?.[0] ?? (name.includes(".") ? name : undefined);
    return (key && this.#valueOf(key)) || undefined;
  }

  /**
   * Returns the value and marks the annotation as consumed. An equivalent annotation with a different value stays
   * unconsumed, so that it is reported as a conflict.
   */
  take(name: string): string | undefined {
    const value = this.peek(name);
    for (const key of this.#keysByName.get(name) ?? [])
      if (this.#valueOf(key) === (value ?? "")) this.#unconsumedKeys.delete(key);
    return value;
  }

  /** Takes the annotation and parses its value. If `parse` returns undefined, the annotation is recorded as ignored. */
  read<T>(name: string, parse: (text: string) => T | undefined): T | undefined {
    const text = this.take(name);
    if (text === undefined) return undefined;
    const value = parse(text);
    if (value === undefined) this.ignore(name, `cannot be read: ${JSON.stringify(text)}`);
    return value;
  }

  /** Reads a boolean. Accepts the same values as Go's `strconv.ParseBool`, case-insensitively. */
  flag(name: string): boolean | undefined {
    return this.read(name, (text) =>
      /^(true|t|1)$/i.test(text) ? true : /^(false|f|0)$/i.test(text) ? false : undefined,
    );
  }

  /** Records that the value cannot be applied. The Ingress is served without it, and an event gives the reason. */
  ignore(name: string, reason: string): void {
    this.take(name);
    this.#rejectedByParsers.push({ key: this.#keyOf(name), restrictsAccess: false, reason });
  }

  /** Records that the annotation restricts access and cannot be enforced, so the Ingress is not served. */
  markUnenforceable(name: string, reason?: string): void {
    this.take(name);
    this.#rejectedByParsers.push({ key: this.#keyOf(name), restrictsAccess: true, reason });
  }

  /** Returns the annotations that have not been applied so far, sorted by key. */
  listUnapplied(): UnappliedAnnotation[] {
    const unconsumed = [...this.#unconsumedKeys].flatMap((key) => this.#explainUnconsumed(key) ?? []);
    return [...this.#rejectedByParsers, ...unconsumed].sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
  }

  /** Groups the unapplied annotations into ignored, unenforced and waived. */
  summarizeUnapplied(waiver = this.#values[waiverAnnotation]): UnappliedSummary {
    const unapplied = this.listUnapplied();
    const restrictions = unapplied.filter(({ restrictsAccess }) => restrictsAccess);
    return {
      ignored: unapplied.filter(({ restrictsAccess }) => !restrictsAccess).map(describeUnapplied),
      unenforcedAccessRules: restrictions.filter(({ key }) => !isWaived(key, waiver)).map(describeUnapplied),
      waived: restrictions.filter(({ key }) => isWaived(key, waiver)).map(describeUnapplied),
    };
  }

  #keyOf(name: string): string {
    return this.#keysByName.get(name)?.[0] ?? (name.includes(".") ? name : `${nginxPrefix}${name}`);
  }

  #valueOf(key: string): string {
    const value = this.#values[key]?.trim();
    if (value === undefined) return "";
    const translations = Object.entries(classify(key)?.values ?? {});
    return translations.find(([from]) => from === value)?.[1] ?? value;
  }

  #explainUnconsumed(key: string): UnappliedAnnotation | undefined {
    const value = this.#valueOf(key);
    const classification = classify(key);
    if (classification === undefined || value === "" || classification.noopValues?.test(value)) return undefined;
    const { restrictsAccess, implemented, note, risk, requiredAnnotation, sameAs } = classification;
    if (sameAs !== undefined && this.#keyOf(sameAs) !== key)
      return { key, restrictsAccess, reason: `it conflicts with ${this.#keyOf(sameAs)}` };
    if (requiredAnnotation !== undefined && this.peek(requiredAnnotation) === undefined)
      return { key, restrictsAccess: false, reason: `it applies only with ${nginxPrefix}${requiredAnnotation}` };
    const reason = implemented ? "it does not apply here" : note;
    if (risk === undefined) return { key, restrictsAccess, reason };
    const riskReason = risk(value);
    return { key, restrictsAccess: riskReason !== undefined, reason: riskReason ?? reason };
  }
}
