/** Implements CoreDNS's `template` directive, which generates responses from the query name. */
import { type Directive, DirectiveError, zoneOf } from "./directives.ts";
import { closestZone, toFqdn } from "./domain_name.ts";
import { type Reply, type ResponseCode, recordType, responseCode } from "./message.ts";
import type { NamePattern, PatternCompiler } from "./name_pattern.ts";
import { parseRecordTemplate, type RecordTemplate, type TemplateValues } from "./record_template.ts";

export interface TemplateRule {
  /** Returns the response, or undefined to pass the query to the next rule. */
  respond(name: string, type: number): Reply | undefined;
  /** True if the rule has records for the name, of any type. */
  hasRecordsFor(name: string): boolean;
}

const anyType = 255;
const queryTypes: ReadonlyMap<string, number> = new Map(
  Object.entries({ ...recordType, NAPTR: 35, DS: 43, DNSKEY: 48, SVCB: 64, HTTPS: 65, ANY: anyType, CAA: 257 }),
);
const typeNames = new Map([...queryTypes].map(([name, code]) => [code, name]));
const responseCodes: ReadonlyMap<string, ResponseCode> = new Map(
  Object.entries(responseCode).filter(([, code]) => code !== responseCode.BADVERS),
);
const supportedOptions = ["match", "answer", "authority", "additional", "rcode", "fallthrough", "upstream"];

/**
 * Parses a `template` directive. If it names no zone, it applies to `serverZones`. Throws DirectiveError if it is
 * invalid or unsupported.
 */
export function parseTemplate(
  { words: [, queryClass, typeName = "", ...zoneWords], block }: Directive,
  serverZones: readonly string[],
  compiler: PatternCompiler,
): TemplateRule {
  if (queryClass !== "IN" && queryClass !== "ANY") throw new DirectiveError("the class must be IN or ANY");
  const ruleType = queryTypes.get(typeName);
  if (ruleType === undefined) throw new DirectiveError(`the query type "${typeName}" is not supported`);
  for (const { words } of block) {
    const [option = ""] = words;
    if (!supportedOptions.includes(option)) throw new DirectiveError(`the option "${option}" is not supported`);
    if (words.length === 1 && option !== "fallthrough" && option !== "upstream")
      throw new DirectiveError(`the option "${option}" needs a value`);
  }
  const valuesOf = (option: string) => block.flatMap(({ words }) => (words[0] === option ? words.slice(1) : []));
  const zones = zoneWords.length > 0 ? zoneWords.map(zoneOf) : serverZones;
  const allFallthroughZones = block.flatMap(({ words: [option, ...fallthroughZones] }) =>
    option !== "fallthrough" ? [] : fallthroughZones.length === 0 ? ["."] : fallthroughZones.map(zoneOf),
  );
  const [codeName = "NOERROR", ...extraCodes] = valuesOf("rcode");
  const code = responseCodes.get(codeName);
  if (code === undefined || extraCodes.length > 0)
    throw new DirectiveError(`"rcode" takes one of ${[...responseCodes.keys()].join(", ")}`);
  const patterns = valuesOf("match").map((source) => compiler.compile(source));
  const sampleValues = { name: "a.example.", zone: "example.", type: typeName, pattern: undefined, groups: [] };
  const [answers = [], authority = [], additional = []] = ["answer", "authority", "additional"].map((section) =>
    valuesOf(section).map((text) => parseRecordTemplate(text, patterns, sampleValues)),
  );
  return {
    respond(name, type) {
      if (ruleType !== anyType && type !== anyType && type !== ruleType) return undefined;
      const zone = closestZone(name, zones);
      if (zone === undefined) return undefined;
      const match = firstMatch(patterns, name);
      if (match === undefined)
        return closestZone(name, allFallthroughZones) === undefined ? { code: responseCode.SERVFAIL } : undefined;
      const typeText = type === anyType ? typeName : (typeNames.get(type) ?? `TYPE${type}`);
      const values = { ...match, name: toFqdn(name), zone: toFqdn(zone), type: typeText };
      const render = (records: readonly RecordTemplate[]) => records.map((record) => record(values));
      try {
        return { code, answers: render(answers), authority: render(authority), additional: render(additional) };
      } catch (error) {
        if (error instanceof DirectiveError) return { code: responseCode.SERVFAIL };
        throw error;
      }
    },
    hasRecordsFor: (name) =>
      answers.length > 0 && closestZone(name, zones) !== undefined && firstMatch(patterns, name) !== undefined,
  };
}

function firstMatch(
  patterns: readonly NamePattern[],
  name: string,
): Pick<TemplateValues, "pattern" | "groups"> | undefined {
  const text = toFqdn(name);
  if (patterns.length === 0) return { pattern: undefined, groups: [text] };
  for (const pattern of patterns) {
    const groups = pattern.match(text);
    if (groups !== undefined) return { pattern, groups };
  }
  return undefined;
}
