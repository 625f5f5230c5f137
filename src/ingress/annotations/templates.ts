/** Parses nginx variables in annotation values. */
import type { HttpTemplate, HttpVariable, RequestVariable } from "../http_nginx.ts";
import { planRegex } from "../regex/regex_plan.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";

/** The variables that are constant for one rule of an Ingress. */
export type RuleVariables = Readonly<Record<(typeof ruleVariableNames)[number], string>>;

const ruleVariableNames = ["namespace", "ingress_name", "service_name", "service_port", "location_path"] as const;

const requestVariables = new Map<string, RequestVariable>([
  ["uri", "uri"],
  ["document_uri", "uri"],
  ["request_uri", "request_uri"],
  ["args", "args"],
  ["query_string", "args"],
  ["is_args", "is_args"],
  ["scheme", "scheme"],
  ["pass_access_scheme", "scheme"],
  ["host", "host"],
  ["http_host", "http_host"],
  ["best_http_host", "http_host"],
  ["server_port", "server_port"],
  ["pass_port", "server_port"],
  ["remote_addr", "remote_addr"],
  ["request_method", "request_method"],
]);

/**
 * Matches a variable. Splitting a text with this pattern gives literals at even indexes and variables at odd indexes.
 * As in nginx, a capture group's number has only one digit, so "$12" is "$1" followed by "2".
 */
const variablePattern = /(\$(?:\d|\{\w+\}|\w*))/;
const nameOf = (variable: string) => variable.replace(/[${}]/g, "").toLowerCase();

/**
 * Reads an annotation whose value may contain variables. If a variable is not supported, the annotation is ignored and
 * undefined is returned.
 */
export function readTemplateAnnotation(
  annotations: Annotations,
  name: string,
  { ingress }: AnnotationContext,
): string | undefined {
  const text = annotations.take(name);
  if (text === undefined) return undefined;
  const paths = (ingress.spec.rules ?? []).flatMap(({ http }) => http?.paths ?? []);
  const isKnown = (variable: string) =>
    parseRequestVariable(variable) !== undefined ||
    ruleVariableNames.some((known) => known === variable) ||
    paths.some(({ path = "" }) => findNamedCaptureGroup(path, variable) !== undefined);
  const unknownVariable = text.split(variablePattern).find((part, at) => at % 2 === 1 && !isKnown(nameOf(part)));
  const hasControlCharacter = /[^ -~\u0080-\uffff]/.test(text);
  if (unknownVariable === undefined && !hasControlCharacter) return text;
  const problem =
    unknownVariable === undefined
      ? "it contains a control character"
      : `the variable ${unknownVariable} is not supported`;
  annotations.ignore(name, `${JSON.stringify(text)}: ${problem}`);
  return undefined;
}

/** Parses a value that `readTemplateAnnotation` returned. */
export function parseTemplate(text: string, rule: RuleVariables): HttpTemplate {
  const parts = text.split(variablePattern).map((part, at) => {
    if (at % 2 === 0) return part;
    const name = nameOf(part);
    const constant = ruleVariableNames.find((known) => known === name);
    if (constant !== undefined) return rule[constant].replace(/[^ -~]/gu, "");
    return findNamedCaptureGroup(rule.location_path, name) ?? parseRequestVariable(name) ?? "";
  });
  return parts.filter((part) => part !== "");
}

function parseRequestVariable(name: string): HttpVariable | undefined {
  const variable = requestVariables.get(name);
  if (variable !== undefined) return { variable };
  if (/^[1-9]$/.test(name)) return { variable: "capture", group: Number(name) };
  const [, family, rest = ""] = /^(http|cookie|arg)_(.+)$/.exec(name) ?? [];
  if (family === "http") return { variable: "header", name: rest.replaceAll("_", "-") };
  return family === "cookie" || family === "arg" ? { variable: family, name: rest } : undefined;
}

function findNamedCaptureGroup(path: string, name: string): HttpVariable | undefined {
  const plan = path.includes("(?") ? planRegex(path, "start") : undefined;
  if (plan === undefined || "problem" in plan) return undefined;
  const [, group] = [...plan.groupNames].find(([known]) => known.toLowerCase() === name) ?? [];
  return group === undefined ? undefined : { variable: "capture", group };
}
