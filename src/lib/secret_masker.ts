/** The minimum length of a masked value. Shorter values are often ordinary words such as "true" and "error". */
const defaultMinLength = 6;

type Replacement = readonly [secret: string, placeholder: string];

/** Hides secret values in logs and messages. */
export class SecretMasker {
  /** Sorted longest first, so that a secret that contains a shorter secret is masked completely. */
  readonly #replacements: readonly Replacement[];

  /**
   * Replaces secrets with "***". Each line of a secret is masked separately, because a log may add a prefix to every
   * line, and the whole secret would then not match.
   */
  static forLogs(secrets: readonly string[], minLength = defaultMinLength): SecretMasker {
    const lines = new Set(secrets.flatMap((secret) => secret.split("\n")).map((line) => line.trim()));
    const replacements = [...lines].map((line): Replacement => [line, "***"]);
    return new SecretMasker(replacements, minLength);
  }

  /**
   * Replaces each variable's value with `${NAME}`. An error message then names the variable to correct, without
   * revealing its value.
   */
  static forMessages(variables: Readonly<Record<string, string>>): SecretMasker {
    return SecretMasker.forNamed(Object.entries(variables));
  }

  /** As `forMessages`, for variables that may have several values. */
  static forNamed(variables: readonly (readonly [name: string, value: string])[]): SecretMasker {
    const replacements = variables.map(([name, value]): Replacement => [value, `\${${name}}`]);
    return new SecretMasker(replacements, defaultMinLength);
  }

  private constructor(replacements: readonly Replacement[], minLength: number) {
    this.#replacements = replacements
      .filter(([secret]) => secret.length >= minLength)
      .sort(([a], [b]) => b.length - a.length);
  }

  /** The length of the longest text that is masked. */
  get maxLength(): number {
    return this.#replacements[0]?.[0].length ?? 0;
  }

  mask(text: string): string {
    return this.#replacements.reduce(
      (masked, [secret, placeholder]) => masked.replaceAll(secret, () => placeholder),
      text,
    );
  }
}
