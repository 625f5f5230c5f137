/** Applies the `rewrite` and `template` rules of a Corefile to queries, in CoreDNS's order. */
import type { NameAlias, RuleBlock } from "./cluster_records.ts";
import { type Directive, DirectiveError } from "./directives.ts";
import { closestZone, isValidName, normalizeDomainName, toFqdn } from "./domain_name.ts";
import { type Reply, type ResourceRecord, responseCode } from "./message.ts";
import { PatternCompiler } from "./name_pattern.ts";
import { parseRewrite, type ResponseRewrite, type RewriteRule } from "./rewrite_rule.ts";
import { parseTemplate, type TemplateRule } from "./template_rule.ts";

/** The result of applying the rules to a query. */
export interface RuleResult {
  /** The name to resolve. */
  readonly name: string;
  /** The response, if a rule produced one. */
  readonly reply: Reply | undefined;
  /** Turns the response for `name` into the response for the original name. */
  restoreReply(reply: Reply): Reply;
}

interface ZoneRules {
  readonly rewrites: RewriteRule[];
  readonly templates: TemplateRule[];
}

export class CustomRules {
  /** The invalid or unsupported rules. They are skipped, and the remaining rules still apply. */
  readonly rejected: { readonly directive: Directive; readonly reason: string }[] = [];
  readonly #byZone = new Map<string, ZoneRules>();
  readonly #zones: readonly string[];
  readonly #aliases = new Map<string, RewriteRule>();

  constructor(blocks: readonly RuleBlock[], aliases: readonly NameAlias[] = []) {
    const patterns = new PatternCompiler();
    for (const { zones, directives } of blocks) {
      const zoneRules = [...new Set(zones)].map((zone) => {
        const rules = this.#byZone.get(zone) ?? { rewrites: [], templates: [] };
        this.#byZone.set(zone, rules);
        return rules;
      });
      for (const directive of directives)
        this.#addOrReject(directive, () => {
          const rewrite = directive.words[0] === "rewrite" ? [parseRewrite(directive, patterns)] : [];
          const template = rewrite.length === 0 ? [parseTemplate(directive, zones, patterns)] : [];
          for (const { rewrites, templates } of zoneRules) {
            rewrites.push(...rewrite);
            templates.push(...template);
          }
        });
    }
    for (const { name, target } of aliases) {
      const directive = { words: ["rewrite", "name", name, target], block: [] };
      this.#addOrReject(directive, () => this.#aliases.set(name, parseRewrite(directive, patterns)));
    }
    this.#zones = [...this.#byZone.keys()];
  }

  #addOrReject(directive: Directive, add: () => void): void {
    try {
      add();
    } catch (error) {
      if (!(error instanceof DirectiveError)) throw error;
      this.rejected.push({ directive, reason: error.message });
    }
  }

  /**
   * Returns the rules of the server block whose zone is the longest match for `name`. As in CoreDNS, no other block
   * applies.
   */
  #rulesFor(name: string): ZoneRules | undefined {
    return this.#byZone.get(closestZone(name, this.#zones) ?? "");
  }

  /** Applies the rewrites and templates to a query. Returns undefined if no rule matches. */
  apply(name: string, type: number): RuleResult | undefined {
    const rules = this.#rulesFor(name);
    const alias = this.#aliases.get(name);
    if (rules === undefined && alias === undefined) return undefined;
    const rewritten = rewrite(rules?.rewrites ?? [], name) ?? (alias && rewrite([alias], name));
    if (rewritten === "invalid") return { name, reply: { code: responseCode.SERVFAIL }, restoreReply: unchangedReply };
    let reply: Reply | undefined;
    for (const template of rules?.templates ?? []) reply ??= template.respond(rewritten?.name ?? name, type);
    if (rewritten === undefined) return reply && { name, reply, restoreReply: unchangedReply };
    return { name: rewritten.name, reply, restoreReply: (found) => restoreReply(found, rewritten, name) };
  }

  /**
   * Whether a template has records of any type for the name. If so, the name exists, and a query for another record
   * type must not get NXDOMAIN.
   */
  hasTemplateRecords(name: string): boolean {
    return this.#rulesFor(name)?.templates.some((template) => template.hasRecordsFor(name)) ?? false;
  }
}

const unchangedReply = (reply: Reply) => reply;

interface RewriteResult {
  readonly name: string;
  /** The rewrites for the response, in the order in which they are applied. */
  readonly responseRewrites: readonly ResponseRewrite[];
}

/** Applies the rules to `name`. Returns undefined if none matches, or "invalid" if a rule produces an invalid name. */
function rewrite(rules: readonly RewriteRule[], name: string): RewriteResult | "invalid" | undefined {
  let current = toFqdn(name);
  let responseRewrites: ResponseRewrite[] | undefined;
  for (const rule of rules) {
    const next = rule.rewriteName(current);
    if (next === undefined) continue;
    if (!isValidName(normalizeDomainName(next))) return "invalid";
    responseRewrites = [...rule.responseRewrites(current, next).toReversed(), ...(responseRewrites ?? [])];
    current = next;
    if (rule.stopsRewriting) break;
  }
  return responseRewrites && { name: normalizeDomainName(current), responseRewrites };
}

function restoreReply(reply: Reply, { name: rewrittenName, responseRewrites }: RewriteResult, original: string): Reply {
  const createMapper = (part: ResponseRewrite["part"]) => {
    const mappedNames = new Map<string, string>();
    const partRewrites = responseRewrites.filter((one) => one.part === part);
    return (name: string) => {
      const mapped =
        mappedNames.get(name) ??
        normalizeDomainName(partRewrites.reduce((text, { rewriteName }) => rewriteName(text) ?? text, toFqdn(name)));
      mappedNames.set(name, mapped);
      return mapped;
    };
  };
  const mapName = createMapper("name");
  const mapValue = createMapper("value");
  const restore = (record: ResourceRecord, isAnswer: boolean): ResourceRecord => {
    const mapped = mapName(record.name);
    // Always restore the original name in answers, because glibc discards an answer that has the rewritten name.
    // This differs from CoreDNS, which restores the name only if the rewrite has an `answer` option.
    const name = isAnswer && mapped === rewrittenName ? original : mapped;
    if ("target" in record) return { ...record, name, target: mapValue(record.target) };
    if (record.type === "SOA") return { ...record, name, server: mapValue(record.server) };
    if (record.type !== "other") return { ...record, name };
    // For the remaining record types, such as MX, rewrite only the first domain name in the record's data.
    return { ...record, name, names: record.names.map((value, at) => (at === 0 ? mapValue(value) : value)) };
  };
  return {
    ...reply,
    answers: (reply.answers ?? []).map((record) => restore(record, true)),
    authority: (reply.authority ?? []).map((record) => restore(record, false)),
    additional: (reply.additional ?? []).map((record) => restore(record, false)),
  };
}
