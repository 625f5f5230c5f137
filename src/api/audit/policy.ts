/** The audit.k8s.io/v1 Policy, which decides which requests are audited and at which level. */
import { z } from "zod";
import type { Attributes } from "../authorization.ts";

const Level = z.enum(["None", "Metadata", "Request", "RequestResponse"]);
export type Level = z.infer<typeof Level>;

const Stage = z.enum(["RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"]);
export type Stage = z.infer<typeof Stage>;

const stringList = z.array(z.string()).default([]);

const Rule = z.strictObject({
  level: Level,
  users: stringList,
  userGroups: stringList,
  verbs: stringList,
  resources: z
    .array(z.strictObject({ group: z.string().default(""), resources: stringList, resourceNames: stringList }))
    .default([]),
  namespaces: stringList,
  nonResourceURLs: stringList,
  omitStages: z.array(Stage).default([]),
  omitManagedFields: z.boolean().optional(),
});
type Rule = z.infer<typeof Rule>;

export const AuditPolicy = z
  .strictObject({
    apiVersion: z.literal("audit.k8s.io/v1"),
    kind: z.literal("Policy"),
    metadata: z.unknown().optional(),
    omitStages: z.array(Stage).default([]),
    omitManagedFields: z.boolean().default(false),
    rules: z.array(Rule).min(1, "must have at least one rule"),
  })
  .refine(
    ({ rules }) =>
      rules.every((rule) => rule.nonResourceURLs.length === 0 || rule.resources.length + rule.namespaces.length === 0),
    "a rule can specify resources or nonResourceURLs, but not both",
  );
export type AuditPolicy = z.infer<typeof AuditPolicy>;

export interface AuditDecision {
  readonly level: Level;
  readonly omitStages: ReadonlySet<Stage>;
  readonly omitManagedFields: boolean;
}

const notAudited: AuditDecision = { level: "None", omitStages: new Set(), omitManagedFields: false };

/**
 * The resources whose request or response bodies contain credentials, as "GROUP/RESOURCE/SUBRESOURCE". These bodies are
 * never logged, regardless of the policy.
 */
const credentialResources: ReadonlySet<string> = new Set([
  "/secrets/",
  "/serviceaccounts/token",
  "authentication.k8s.io/tokenreviews/",
]);

function containsCredentials(attributes: Attributes): boolean {
  if ("path" in attributes) return false;
  const { group, resource, subresource = "" } = attributes;
  return credentialResources.has(`${group}/${resource}/${subresource}`);
}

/** Returns the audit level and options for a request, from the first rule that matches. */
export function evaluateAuditPolicy(policy: AuditPolicy, attributes: Attributes): AuditDecision {
  const rule = policy.rules.find((each) => ruleMatches(each, attributes));
  if (rule === undefined || rule.level === "None") return notAudited;
  return {
    level: containsCredentials(attributes) ? "Metadata" : rule.level,
    omitStages: new Set([...policy.omitStages, ...rule.omitStages]),
    omitManagedFields: rule.omitManagedFields ?? policy.omitManagedFields,
  };
}

/** Whether a rule matches the request. An empty list in a rule matches everything. */
function ruleMatches(rule: Rule, attributes: Attributes): boolean {
  const { identity, verb } = attributes;
  if (rule.users.length > 0 && !rule.users.includes(identity.name)) return false;
  if (rule.userGroups.length > 0 && !rule.userGroups.some((group) => identity.groups.includes(group))) return false;
  if (rule.verbs.length > 0 && !rule.verbs.includes(verb)) return false;
  if ("path" in attributes) {
    if (rule.resources.length > 0 || rule.namespaces.length > 0) return false;
    return rule.nonResourceURLs.length === 0 || rule.nonResourceURLs.some((each) => pathMatches(each, attributes.path));
  }
  if (rule.nonResourceURLs.length > 0) return false;
  const { group, resource, subresource, namespace = "", name = "" } = attributes;
  if (rule.namespaces.length > 0 && !rule.namespaces.includes(namespace)) return false;
  if (rule.resources.length === 0) return true;
  return rule.resources.some(
    (groupRule) =>
      groupRule.group === group &&
      (groupRule.resources.length === 0 ||
        groupRule.resources.some((pattern) => resourceMatches(pattern, resource, subresource))) &&
      (groupRule.resourceNames.length === 0 || groupRule.resourceNames.includes(name)),
  );
}

// Whether a rule's resource pattern matches. A pattern is "RESOURCE" or "RESOURCE/SUBRESOURCE", such as "pods" or
// "pods/log". Either part can be the wildcard "*", and "*" alone matches everything.
function resourceMatches(pattern: string, resource: string, subresource = ""): boolean {
  if (pattern === "*") return true;
  const [patternResource, patternSubresource] = pattern.split("/");
  if (patternSubresource === undefined) return patternResource === resource && subresource === "";
  return (
    (patternResource === "*" || patternResource === resource) &&
    (patternSubresource === "*" || patternSubresource === subresource)
  );
}

function pathMatches(pattern: string, path: string): boolean {
  return pattern === "*" || pattern === path || (pattern.endsWith("*") && path.startsWith(pattern.slice(0, -1)));
}
