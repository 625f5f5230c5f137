/** Hides secret values in logs. */
export class SecretMasker {
  /** The lines of all secrets, longest first, so that a secret that contains another is masked completely. */
  readonly #lines: readonly string[];

  /**
   * Each line of a secret is masked separately, because a log can prefix every line. Lines shorter than `minLength` are
   * not masked, because they would match ordinary text.
   */
  constructor(secrets: readonly string[], minLength: number) {
    const lines = secrets.flatMap((secret) => secret.split("\n")).map((line) => line.trim());
    this.#lines = [...new Set(lines)].filter((line) => line.length >= minLength).sort((a, b) => b.length - a.length);
  }

  /** The length of the longest text that is masked. */
  get maxLength(): number {
    return this.#lines[0]?.length ?? 0;
  }

  mask(text: string): string {
    return this.#lines.reduce((masked, line) => masked.replaceAll(line, "***"), text);
  }
}
