/**
 * Generates values for the "magic" variables of Coolify's Compose templates, such as SERVICE_PASSWORD_DB and
 * SERVICE_URL_APP. The caller stores the values, so that later deploys reuse them.
 */

import { nameSuffix, type Random } from "../../../env/random.ts";
import { urlOfHost } from "../../../wherry_api/networking/apps_domain.ts";
import { canonicalVariableName, coolifyGeneratorOf, type ValueGenerator } from "../../compose/project/coolify.ts";
import { databasesOf } from "../../compose/source_code/databases.ts";
import { djangoKey, type FrameworkApp, generatedKeyOf } from "../../compose/source_code/frameworks.ts";
import type { Variable } from "../../model/deploy_input.ts";

type Values = Readonly<Record<string, string | undefined>>;

export interface GenerateOptions {
  /** The variables that the user provided. No value is generated for a variable that the user has set. */
  readonly userValues?: Values | undefined;
  /** The values that were generated for the previous deploy. */
  readonly stored?: Readonly<Record<string, string>> | undefined;
  /**
   * The variables that had a value in the previous deploy. If such a value is now missing, no replacement is generated,
   * because a new password would lock the app out of its data.
   */
  readonly previouslySetNames?: readonly string[] | undefined;
  /** True if the app has run before, so that it has used the key in Django's settings. */
  readonly isDeployed?: boolean | undefined;
  /** The cluster's apps domain. Without it, no domain is generated. */
  readonly domain?: string | undefined;
}

/** Returns the variables to generate for a Dockerfile app: the passwords of its databases, and its framework's key. */
export const dockerfileAppVariables = (app: FrameworkApp): Variable[] =>
  [...databasesOf(app.databases).map(([, one]) => one.passwordVariable), generatedKeyOf(app)?.generated].flatMap(
    (name) => (name === undefined ? [] : { name, isNeeded: false, isInEnvFile: false, generate: "secret" }),
  );

/**
 * Returns the stored values plus newly generated ones. The caller must store them before deploying. A stored secret is
 * retained even if no file uses it any more, because a database may still expect it.
 */
export function generatedValues(
  variables: readonly Variable[],
  random: Random,
  { userValues = {}, stored = {}, previouslySetNames = [], isDeployed, domain }: GenerateOptions = {},
): Record<string, string> {
  const userSetNames = new Set([
    ...Object.keys(userValues).flatMap((name) => (userValues[name] ? canonicalVariableName(name) : [])),
    ...variables.flatMap(({ name, isInEnvFile }) => (isInEnvFile ? canonicalVariableName(name) : [])),
  ]);
  // Drop a stored value if it would override the user's own value. That can happen in two ways:
  // - The user set the variable in .env, and stored values take precedence over .env.
  // - The user set an equivalent variable, such as SERVICE_FQDN_X when SERVICE_URL_X is stored.
  const wouldShadowUserValue = (name: string) =>
    userSetNames.has(canonicalVariableName(name)) && (canonicalVariableName(name) !== name || !userValues[name]);
  const values = Object.fromEntries(Object.entries(stored).filter(([name]) => !wouldShadowUserValue(name)));
  const canonicalNamesWithValue = Object.keys(values).map(canonicalVariableName);
  for (const { name, generate, isPrivate, isSetByHost } of variables) {
    if (isSetByHost) continue;
    if (generate === undefined || isPrivate || userSetNames.has(canonicalVariableName(name)) || values[name]) continue;
    const generator = coolifyGeneratorOf(name);
    if (generator !== undefined && previouslySetNames.includes(name)) continue;
    if (name === djangoKey.generated && isDeployed) continue;
    if (generator !== undefined) values[name] = randomValue(generator, random);
    else if (domain !== undefined && !canonicalNamesWithValue.includes(canonicalVariableName(name))) {
      const label = name.replace(/^SERVICE_[A-Z]+_|_\d+$/g, "").toLowerCase();
      const nameParts = label.match(/[a-z0-9]+/g) ?? ["app"];
      const host = `${nameParts.join("-").slice(0, 50)}-${nameSuffix(random, 8)}.${domain}`;
      values[name] = name.startsWith("SERVICE_URL_") ? urlOfHost(host) : host;
      // Equivalent variables, such as SERVICE_URL_APP and SERVICE_FQDN_APP, share this hostname. Variables with
      // different ports, such as SERVICE_URL_APP_80 and SERVICE_URL_APP_3000, each get their own.
      if (!variables.some((other) => isSameDomainWithDifferentPort(name, other.name)))
        canonicalNamesWithValue.push(canonicalVariableName(name));
    }
  }
  return values;
}

function isSameDomainWithDifferentPort(a: string, b: string): boolean {
  const [first, second] = [a, b].map((name) => /_(\d+)$/.exec(name)?.[1]);
  return (
    canonicalVariableName(a) === canonicalVariableName(b) &&
    first !== undefined &&
    second !== undefined &&
    first !== second
  );
}

/** Merges the generated values into the user's variables. A non-empty user value takes precedence. */
export function withGenerated<T extends Values>(userValues: T, generated: Readonly<Record<string, string>>): T {
  return { ...userValues, ...Object.fromEntries(Object.entries(generated).filter(([name]) => !userValues[name])) };
}

const lowercase = "abcdefghijklmnopqrstuvwxyz";
const alphanumeric = `${lowercase}${lowercase.toUpperCase()}0123456789`;
/** The symbols need no quotes in a URL, a shell or an environment file. */
const alphabets = { lowercase, alphanumeric, symbols: `${alphanumeric}-_.+`, hex: "0123456789abcdef" };

function randomValue({ type, encoding, length }: ValueGenerator, random: Random): string {
  if (encoding === "base64") return Buffer.from(random.bytes(length)).toString("base64");
  const alphabet = alphabets[encoding];
  // A password with symbols gets a prefix that contains every character class. The prefix starts with a letter, because
  // a leading hyphen would look like a command-line option. A user name also starts with a letter, because an
  // identifier cannot start with a digit.
  const prefix = encoding === "symbols" ? "a-A1" : type === "user" ? "u" : "";
  let value = prefix;
  while (value.length < length)
    for (const byte of random.bytes(length))
      if (byte < 256 - (256 % alphabet.length)) value += alphabet[byte % alphabet.length];
  return value.slice(0, length);
}
