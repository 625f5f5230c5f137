import {
  dns1035LabelProblems,
  dnsLabelProblems,
  dnsSubdomainProblems,
  labelValueProblems,
  type NameCheck,
  nameProblems,
  qualifiedNameProblems,
} from "../../kinds/machinery/names.ts";
import { type CostRule, costs, scaled, traversalCost, unknownSize } from "../cost.ts";
import { Library } from "../functions.ts";
import { parseTimestamp } from "../time.ts";
import { ObjectValue, Optional, PlainList, type Value } from "../values.ts";
import { UrlValue, urlOf } from "./urls.ts";

/** A named format. For example, `format.dns1123Label().validate(x)` returns the errors in x, or `optional.none()`. */
class FormatValue extends ObjectValue {
  readonly typeName = "kubernetes.NamedFormat";
  readonly name: string;
  readonly check: NameCheck;
  constructor(name: string, check: NameCheck) {
    super();
    this.name = name;
    this.check = check;
  }
  equals(other: ObjectValue): boolean {
    return other instanceof FormatValue && other.name === this.name;
  }
}

const checkWith =
  (isValid: (text: string) => boolean, problem: string): NameCheck =>
  (text) =>
    isValid(text) ? [] : [problem];

const isDate = (text: string) => /^\d{4}-\d\d-\d\d$/.test(text) && parseTimestamp(`${text}T00:00:00Z`) !== undefined;

const formats: Readonly<Record<string, NameCheck>> = {
  dns1123Label: dnsLabelProblems,
  dns1123Subdomain: dnsSubdomainProblems,
  dns1035Label: dns1035LabelProblems,
  qualifiedName: qualifiedNameProblems,
  // The last argument, `true`, validates the text as a name prefix, such as a generateName.
  dns1123LabelPrefix: (text) => nameProblems("label", text, true),
  dns1123SubdomainPrefix: (text) => nameProblems("subdomain", text, true),
  dns1035LabelPrefix: (text) => nameProblems("label1035", text, true),
  labelValue: labelValueProblems,
  uri: (text) => {
    const url = urlOf(text);
    return url instanceof UrlValue ? [] : [url.message];
  },
  uuid: checkWith(
    (text) => /^[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}$/i.test(text),
    "does not match the UUID format",
  ),
  byte: checkWith(
    (text) => /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/.test(text),
    "invalid base64",
  ),
  date: checkWith(isDate, "invalid date"),
  datetime: checkWith((text) => parseTimestamp(text) !== undefined, "invalid datetime"),
};

const formatValues = new Map(Object.entries(formats).map(([name, check]) => [name, new FormatValue(name, check)]));

/** The cost of matching a format's regex. Every regex is assumed to be 128 characters long, which is an upper bound. */
const patternCost = 128 * costs.perPatternCharacter;
const validateCost: CostRule = {
  estimate: ([, textSize = unknownSize]) => ({
    cost: scaled(scaled(textSize, costs.perCharacter), patternCost),
  }),
  actual: traversalCost(1).actual,
};

export const formatLibrary = new Library()
  .add(
    "global format.named(string) -> optional_type(kubernetes.NamedFormat)",
    (name: string) => new Optional(formatValues.get(name)),
  )
  .add(
    "kubernetes.NamedFormat.validate(string) -> optional_type(list(string))",
    ({ check }: FormatValue, text: string): Value => {
      const problems = check(text);
      return problems.length === 0 ? new Optional() : new Optional(new PlainList(problems));
    },
    validateCost,
  );
for (const [name, value] of formatValues)
  formatLibrary.add(`global format.${name}() -> kubernetes.NamedFormat`, () => value);
