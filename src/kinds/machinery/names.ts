import { strictIpProblems } from "../../lib/ip.ts";

/**
 * Validates a name, and returns the error messages, or an empty list if the name is valid. The messages match
 * Kubernetes, because users know them and search for them.
 */
export type NameCheck = (value: string) => string[];

const encoder = new TextEncoder();

/** The length in UTF-8 bytes, like Go's len(). */
export function byteLength(text: string): number {
  for (let index = 0; index < text.length; index++)
    if (text.charCodeAt(index) > 127) return encoder.encode(text).length;
  return text.length;
}

export function tooLongMessage(limit: number): string {
  return `must be no more than ${limit} characters`;
}

export function outOfRangeMessage(low: number, high: number): string {
  return `must be between ${low} and ${high}, inclusive`;
}

function regexErrorMessage(description: string, pattern: string, ...examples: string[]): string {
  if (examples.length === 0) return `${description} (regex used for validation is '${pattern}')`;
  const exampleList = examples.map((example) => `'${example}', `).join(" or ");
  return `${description} (e.g. ${exampleList}regex used for validation is '${pattern}')`;
}

function anchoredRegExp(pattern: string): RegExp {
  return new RegExp(`^${pattern}$`);
}

const labelPattern = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
const labelRegExp = anchoredRegExp(labelPattern);
const subdomainPattern = `${labelPattern}(\\.${labelPattern})*`;
const subdomainRegExp = anchoredRegExp(subdomainPattern);
const label1035Pattern = "[a-z]([-a-z0-9]*[a-z0-9])?";
const label1035RegExp = anchoredRegExp(label1035Pattern);

/** RFC 1123 label: at most 63 characters. */
export const dnsLabelProblems: NameCheck = (value) => {
  const problems: string[] = [];
  if (byteLength(value) > 63) problems.push(tooLongMessage(63));
  if (labelRegExp.test(value)) return problems;
  if (subdomainRegExp.test(value)) problems.push("must not contain dots");
  else
    problems.push(
      regexErrorMessage(
        "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character",
        labelPattern,
        "my-name",
        "123-abc",
      ),
    );
  return problems;
};

/** RFC 1123 subdomain: at most 253 characters. */
export const dnsSubdomainProblems: NameCheck = (value) => {
  const problems: string[] = [];
  if (byteLength(value) > 253) problems.push(tooLongMessage(253));
  if (!subdomainRegExp.test(value))
    problems.push(
      regexErrorMessage(
        "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character",
        subdomainPattern,
        "example.com",
      ),
    );
  return problems;
};

/** A wildcard host of an Ingress: "*." followed by a subdomain. */
export const wildcardSubdomainProblems: NameCheck = (value) => {
  const problems: string[] = [];
  if (byteLength(value) > 253) problems.push(tooLongMessage(253));
  if (!value.startsWith("*.") || !subdomainRegExp.test(value.slice(2)))
    problems.push(
      regexErrorMessage(
        "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must consist of lower case alphanumeric characters, '-' or '.' and end with an alphanumeric character",
        `\\*\\.${subdomainPattern}`,
        "*.example.com",
      ),
    );
  return problems;
};

/** RFC 1035 label: starts with a letter. */
export const dns1035LabelProblems: NameCheck = (value) => {
  const problems: string[] = [];
  if (byteLength(value) > 63) problems.push(tooLongMessage(63));
  if (!label1035RegExp.test(value))
    problems.push(
      regexErrorMessage(
        "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character",
        label1035Pattern,
        "my-name",
        "abc-123",
      ),
    );
  return problems;
};

/** Accepts any name that is a valid URL path segment. */
export const pathSegmentProblems: NameCheck = (value) => {
  if (value === "." || value === "..") return [`may not be '${value}'`];
  const problems: string[] = [];
  for (const illegal of ["/", "%"]) if (value.includes(illegal)) problems.push(`may not contain '${illegal}'`);
  return problems;
};

const qualifiedNamePattern = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]";
const qualifiedNameRegExp = anchoredRegExp(qualifiedNamePattern);
const qualifiedNameMessage = regexErrorMessage(
  "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
  qualifiedNamePattern,
  "MyName",
  "my.name",
  "123-abc",
);

/**
 * Validates a qualified name: a name with an optional "PREFIX/". Used for label keys, annotation keys (converted to
 * lower case first), finalizers and resource names.
 */
export const qualifiedNameProblems: NameCheck = (value) => {
  const problems: string[] = [];
  const parts = value.split("/");
  if (parts.length > 2)
    return [
      `a valid label key ${qualifiedNameMessage} with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')`,
    ];
  const name = parts[parts.length - 1] ?? "";
  if (parts.length === 2) {
    const prefix = parts[0] ?? "";
    if (prefix === "") problems.push("prefix part must be non-empty");
    else problems.push(...dnsSubdomainProblems(prefix).map((problem) => `prefix part ${problem}`));
  }
  if (name === "") problems.push("name part must be non-empty");
  else if (byteLength(name) > 63) problems.push(`name part ${tooLongMessage(63)}`);
  if (!qualifiedNameRegExp.test(name)) problems.push(`name part ${qualifiedNameMessage}`);
  return problems;
};

const labelValuePattern = `(${qualifiedNamePattern})?`;
const labelValueRegExp = anchoredRegExp(labelValuePattern);

export const labelValueProblems: NameCheck = (value) => {
  const problems: string[] = [];
  if (byteLength(value) > 63) problems.push(tooLongMessage(63));
  if (!labelValueRegExp.test(value))
    problems.push(
      regexErrorMessage(
        "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
        labelValuePattern,
        "MyValue",
        "my_value",
        "12345",
      ),
    );
  return problems;
};

/**
 * Validates a port name, which must be an IANA service name. Port names appear in container ports, probes and
 * targetPort.
 */
export const portNameProblems: NameCheck = (value) => {
  const problems: string[] = [];
  if (byteLength(value) > 15) problems.push(tooLongMessage(15));
  if (!/^[-a-z0-9]+$/.test(value))
    problems.push("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)");
  if (!/[a-z]/.test(value)) problems.push("must contain at least one letter (a-z)");
  if (value.includes("--")) problems.push("must not contain consecutive hyphens");
  if (value.startsWith("-") || value.endsWith("-")) problems.push("must not begin or end with a hyphen");
  return problems;
};

export function portNumberProblems(port: number): string[] {
  return port >= 1 && port <= 65535 ? [] : [outOfRangeMessage(1, 65535)];
}

export const envNameProblems: NameCheck = (value) => {
  if (value === "") return ["environment variable name must be non-empty"];
  return /^[\x20-\x3c\x3e-\x7e]+$/.test(value)
    ? []
    : ["a valid environment variable name must consist only of printable ASCII characters other than '='"];
};

/** Validates a ConfigMap or Secret key, which must be usable as a file name. */
export const configKeyProblems: NameCheck = (value) => {
  const problems: string[] = [];
  if (byteLength(value) > 253) problems.push(tooLongMessage(253));
  if (!/^[-._a-zA-Z0-9]+$/.test(value))
    problems.push(
      regexErrorMessage(
        "a valid config key must consist of alphanumeric characters, '-', '_' or '.'",
        "[-._a-zA-Z0-9]+",
        "key.name",
        "KEY_NAME",
        "key-name",
      ),
    );
  if (value === "." || value === "..") problems.push(`must not be '${value}'`);
  else if (value.startsWith("..")) problems.push("must not start with '..'");
  return problems;
};

export const percentProblems: NameCheck = (value) =>
  /^[0-9]+%$/.test(value)
    ? []
    : [
        regexErrorMessage(
          "a valid percent string must be a numeric string followed by an ending '%'",
          "[0-9]+%",
          "1%",
          "93%",
        ),
      ];

export const httpHeaderNameProblems: NameCheck = (value) =>
  /^[-A-Za-z0-9]+$/.test(value)
    ? []
    : [
        regexErrorMessage(
          "a valid HTTP header must consist of alphanumeric characters or '-'",
          "[-A-Za-z0-9]+",
          "X-Header-Name",
        ),
      ];

export const cIdentifierProblems: NameCheck = (value) =>
  /^[A-Za-z_][A-Za-z0-9_]*$/.test(value)
    ? []
    : [
        regexErrorMessage(
          "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or '_'",
          "[A-Za-z_][A-Za-z0-9_]*",
          "my_name",
          "MY_NAME",
          "MyName",
        ),
      ];

export type NameRule = "subdomain" | "label" | "label1035" | "path" | "ip";

const rules: Readonly<Record<NameRule, NameCheck>> = {
  subdomain: dnsSubdomainProblems,
  label: dnsLabelProblems,
  label1035: dns1035LabelProblems,
  path: pathSegmentProblems,
  ip: strictIpProblems,
};

/**
 * Validates a name with the given rule. If `isPrefix` is true, the value is a generateName prefix, which may end in "-"
 * or "." because a random suffix is appended.
 */
export function nameProblems(rule: NameRule, value: string, isPrefix = false): string[] {
  // As in Kubernetes, a prefix's trailing "-" or "." is replaced with a letter before validation.
  return rules[rule](
    isPrefix && /[-.]$/.test(value) && rule !== "path" && rule !== "ip" ? `${value.slice(0, -1)}a` : value,
  );
}
