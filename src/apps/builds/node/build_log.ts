/** Turns BuildKit's output into the build's log: masks secrets, removes control characters and limits the size. */
import { formatBytes } from "../../../lib/byte_size.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";

const maxLogLength = 4_000_000;
const maxLineLength = 16_000;
const maxTailLength = 64_000;
const minMaskedLength = 4;
// biome-ignore lint/suspicious/noControlCharactersInRegex: it matches terminal escape sequences
const controlCharacters = /\u001b\[[0-9;?]*[A-Za-z]|[\u0000-\u0008\u000b-\u001f\u007f-\u009f]/g;

export class BuildLog {
  readonly #decoder = new TextDecoder();
  readonly #masker: SecretMasker;
  #partialLine = "";
  #unread = "";
  #totalLength = 0;
  #tail = "";

  /** `secrets` are in base64. */
  constructor(secrets: readonly string[]) {
    const values = secrets.map((secret) => Buffer.from(secret, "base64").toString());
    this.#masker = SecretMasker.forLogs(values, minMaskedLength);
  }

  write(bytes: Uint8Array): void {
    const text = this.#partialLine + this.#decoder.decode(bytes, { stream: true });
    const end = text.lastIndexOf("\n") + 1;
    // Long lines are cut at `maxLineLength`. Buffer a little more than that, so that a secret that spans the cut is
    // still masked.
    this.#partialLine = text.slice(end, end + maxLineLength + this.#masker.maxLength);
    if (end > 0) this.#append(text.slice(0, end));
  }

  /** Adds the last line to the log, if that line does not end in a newline. */
  end(): void {
    if (this.#partialLine !== "") this.write(Buffer.from("\n"));
  }

  /** Returns the lines that were written since the last call. */
  read(): string {
    const text = this.#unread;
    this.#unread = "";
    return text;
  }

  /** The last lines of the output, even if the log has reached its limit. */
  get tail(): string {
    return this.#clean(this.#tail);
  }

  #append(lines: string): void {
    this.#tail += lines;
    if (this.#tail.length > maxTailLength)
      this.#tail = this.#tail.slice(this.#tail.indexOf("\n", this.#tail.length - maxTailLength) + 1);
    if (this.#totalLength > maxLogLength) return;
    this.#totalLength += lines.length;
    this.#unread += this.#clean(lines);
    if (this.#totalLength > maxLogLength)
      this.#unread += `The log has reached its limit of ${formatBytes(maxLogLength)}. Further output is not shown.\n`;
  }

  #clean(lines: string): string {
    return this.#masker
      .mask(lines.replace(controlCharacters, ""))
      .split("\n")
      .map((line) => line.slice(0, maxLineLength))
      .join("\n");
  }
}
