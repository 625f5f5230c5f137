/**
 * Explains the API's refusals to the console's users. The API must keep Kubernetes' wording for other clients, and
 * because that wording is fixed, it can be read here.
 */

import { z } from "zod";
import { tryParseJsonAs } from "../lib/json/try_parse.ts";
import { forConsole } from "../wherry_api/deploy/console_text.ts";

const Cause = z.looseObject({ message: z.string().optional() });
const Status = z.looseObject({
  kind: z.literal("Status"),
  message: z.string(),
  details: z.looseObject({ causes: z.array(Cause).optional() }).optional(),
});

const denial =
  /^(?:\S+ (?:"[^"]*" )?is )?(?:forbidden: )?User ".*?" cannot (\w+) (?:path|resource) "(.*?)"(?: in API group ".*?")?(?: in the namespace "(.*?)")?/;
const nameRule = /a lowercase RFC 1123 (?:label|subdomain) must consist of .*?regex used for validation is '.*?'\)/g;
const quantityRule = /quantities must match the regular expression '.*?'|unable to parse quantity's suffix/g;
const otherRule = /(?:, +| \()regex used for validation is '.*?'\)/g;

// These are zod's messages, each after the name of its field.
const wrongType = /Invalid input: expected (\w+), received \w+/g;
const outOfRange = /Too (?:small|big): expected \w+ to (be|have) ([<>]=?)/g;
const wrongFormat = /Invalid string: must match pattern \/.*?\/\w*(?=;|$)/g;

const typeNames: Readonly<Record<string, string>> = { number: "a number", int: "a whole number", string: "a text" };
const bounds: Readonly<Record<string, string>> = {
  "<": "less than",
  "<=": "at most",
  ">": "more than",
  ">=": "at least",
};

const verbs: Readonly<Record<string, string>> = {
  get: "view",
  list: "view",
  watch: "view",
  patch: "change",
  update: "change",
};

export function plainMessage(message: string): string {
  const [, verb, resource, namespace] = denial.exec(message) ?? [];
  if (verb !== undefined) {
    const where = namespace === undefined ? "" : ` in ${namespace}`;
    return `You do not have permission to ${verbs[verb] ?? verb} ${resource}${where}. Ask an administrator for it.`;
  }
  return forConsole(message)
    .replace(wrongType, (_, type: string) => `must be ${typeNames[type] ?? `of type ${type}`}`)
    .replace(outOfRange, (_, verb: string, bound: string) => `must ${verb} ${bounds[bound]} `)
    .replace(wrongFormat, "has the wrong format")
    .replace(nameRule, "use lower-case letters, digits and hyphens, and start and end with a letter or a digit")
    .replace(quantityRule, "an amount must be a number with an optional unit, such as 512Mi, 2Gi or 500m")
    .replace(otherRule, (rule) => (rule.startsWith(",") ? ")" : ""));
}

/** Any response other than a refusal by the API is returned as it is. */
export async function withPlainErrors(response: Response): Promise<Response> {
  const isJson = response.headers.get("content-type")?.startsWith("application/json") === true;
  if (response.status < 400 || !isJson || response.headers.has("content-encoding")) return response;
  const text = await response.text();
  const status = tryParseJsonAs(Status, text);
  if (status === undefined) return new Response(text, response);
  status.message = plainMessage(status.message);
  for (const cause of status.details?.causes ?? []) cause.message &&= plainMessage(cause.message);
  const headers = new Headers(response.headers);
  headers.delete("content-length");
  return new Response(JSON.stringify(status), { status: response.status, headers });
}
