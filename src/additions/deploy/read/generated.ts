/** Generates the values of Coolify's variables. The caller stores them, so that later deploys use the same ones. */

import { nameSuffix, type Random } from "../../../env/random.ts";
import { domainId, type Generator, generatorOf } from "../../compose/coolify.ts";
import type { Variable } from "./input.ts";

type Values = Readonly<Record<string, string | undefined>>;

export interface GenerateOptions {
  /** The user's variables. One that has a value is not generated. */
  readonly given?: Values | undefined;
  /** The result of the previous deploy. */
  readonly stored?: Readonly<Record<string, string>> | undefined;
  /**
   * The variables that have a value in the deployment's record. They are not generated, because a new password would
   * lock the app out of its data.
   */
  readonly inUse?: readonly string[] | undefined;
  /** An IPv4 address of the cluster's ingress proxy. Without it, no domain is generated. */
  readonly address?: string | undefined;
}

/**
 * All generated values, to be stored before they are deployed. A stored secret stays even if no file uses it,
 * because a database may still have it.
 */
export function generatedValues(
  variables: readonly Variable[],
  random: Random,
  { given = {}, stored = {}, inUse = [], address }: GenerateOptions = {},
): Record<string, string> {
  const chosen = new Set([
    ...Object.keys(given).flatMap((name) => (given[name] ? domainId(name) : [])),
    ...variables.flatMap(({ name, isInEnvFile }) => (isInEnvFile ? domainId(name) : [])),
  ]);
  // Drop a stored value that would override the user's: one in .env, or another form of the same domain.
  const isOverridden = (name: string) => chosen.has(domainId(name)) && (domainId(name) !== name || !given[name]);
  const values = Object.fromEntries(Object.entries(stored).filter(([name]) => !isOverridden(name)));
  const storedDomains = Object.keys(values).map(domainId);
  for (const { name, generate } of variables) {
    if (generate === undefined || chosen.has(domainId(name)) || values[name]) continue;
    const generator = generatorOf(name);
    if (generator !== undefined && inUse.includes(name)) continue;
    if (generator !== undefined) values[name] = randomValue(generator, random);
    else if (/^\d+(\.\d+){3}$/.test(address ?? "") && !storedDomains.includes(domainId(name))) {
      const label = name.replace(/^SERVICE_[A-Z]+_|_\d+$/g, "").toLowerCase();
      const words = label.match(/[a-z0-9]+/g) ?? ["app"];
      const host = `${words.join("-").slice(0, 50)}-${nameSuffix(random, 8)}.${address}.sslip.io`;
      values[name] = name.startsWith("SERVICE_URL_") ? `http://${host}` : host;
      // Only a form of the variable with another port needs a separate hostname.
      if (!variables.some((other) => hasOtherPort(name, other.name))) storedDomains.push(domainId(name));
    }
  }
  return values;
}

function hasOtherPort(a: string, b: string): boolean {
  const [first, second] = [a, b].map((name) => /_(\d+)$/.exec(name)?.[1]);
  return domainId(a) === domainId(b) && first !== undefined && second !== undefined && first !== second;
}

/** The variables to read the files with. */
export function withGenerated<T extends Values>(given: T, generated: Readonly<Record<string, string>>): T {
  return { ...given, ...Object.fromEntries(Object.entries(generated).filter(([name]) => !given[name])) };
}

const lowercase = "abcdefghijklmnopqrstuvwxyz";
const alphanumeric = `${lowercase}${lowercase.toUpperCase()}0123456789`;
/** The symbols need no quotes in a URL, a shell or an environment file. */
const alphabets = { lowercase, alphanumeric, symbols: `${alphanumeric}-_.+`, hex: "0123456789abcdef" };

function randomValue({ type, encoding, length }: Generator, random: Random): string {
  if (encoding === "base64") return Buffer.from(random.bytes(length)).toString("base64");
  const alphabet = alphabets[encoding];
  // Start with a letter, because a leading digit is not valid in an identifier, and a leading hyphen looks like an
  // option.
  const start = encoding === "symbols" ? "a-A1" : type === "user" ? "u" : "";
  let value = start;
  while (value.length < length)
    for (const byte of random.bytes(length))
      if (byte < 256 - (256 % alphabet.length)) value += alphabet[byte % alphabet.length];
  return value.slice(0, length);
}
