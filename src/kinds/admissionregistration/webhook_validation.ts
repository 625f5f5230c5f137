import { dns1035LabelProblems, dnsSubdomainProblems, portNumberProblems } from "../machinery/names.ts";
import { checkName, checkOneOf, type Errors, validateLabelSelector } from "../machinery/validation.ts";
import { duplicateValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import { validateMatchConditions } from "./match_condition.ts";
import { validateRule } from "./rule.ts";
import type { MutatingWebhook, ServiceReference, ValidatingWebhook, WebhookClientConfig } from "./webhook.ts";

type Webhook = DeepReadonly<MutatingWebhook | ValidatingWebhook>;

/** The supported versions of AdmissionReview. */
const reviewVersions = ["v1", "v1beta1"];
const allowedSideEffects = ["None", "NoneOnDryRun"];

export function validateWebhooks(webhooks: readonly Webhook[]): Errors {
  const names = new Set<string>();
  return webhooks.flatMap((webhook, index) => {
    const path = `webhooks[${index}]`;
    const errors = validateWebhook(webhook, path);
    if (names.has(webhook.name)) errors.push(duplicateValue(`${path}.name`, webhook.name));
    if (webhook.name !== "") names.add(webhook.name);
    return errors;
  });
}

function validateWebhook(webhook: Webhook, path: string): Errors {
  const { name, rules = [], timeoutSeconds, namespaceSelector, objectSelector } = webhook;
  const errors = checkFullyQualifiedName(name, `${path}.name`);
  for (const [index, rule] of rules.entries()) errors.push(...validateRule(rule, `${path}.rules[${index}]`));
  errors.push(...checkOneOf(webhook.failurePolicy, ["Fail", "Ignore"], `${path}.failurePolicy`, "optional"));
  errors.push(...checkOneOf(webhook.matchPolicy, ["Equivalent", "Exact"], `${path}.matchPolicy`, "optional"));
  if (webhook.sideEffects === "")
    errors.push(requiredValue(`${path}.sideEffects`, `must specify one of ${allowedSideEffects.join(", ")}`));
  else if (!allowedSideEffects.includes(webhook.sideEffects))
    errors.push(notSupportedValue(`${path}.sideEffects`, webhook.sideEffects, allowedSideEffects));
  if (timeoutSeconds !== undefined && (timeoutSeconds < 1 || timeoutSeconds > 30))
    errors.push(
      invalidValue(`${path}.timeoutSeconds`, timeoutSeconds, "the timeout value must be between 1 and 30 seconds"),
    );
  if (namespaceSelector) errors.push(...validateLabelSelector(namespaceSelector, `${path}.namespaceSelector`));
  if (objectSelector) errors.push(...validateLabelSelector(objectSelector, `${path}.objectSelector`));
  if ("reinvocationPolicy" in webhook)
    errors.push(
      ...checkOneOf(webhook.reinvocationPolicy, ["IfNeeded", "Never"], `${path}.reinvocationPolicy`, "optional"),
    );
  errors.push(...validateClientConfig(webhook.clientConfig, `${path}.clientConfig`));
  errors.push(...validateMatchConditions(webhook.matchConditions ?? [], `${path}.matchConditions`));
  errors.push(...checkReviewVersions(webhook.admissionReviewVersions, `${path}.admissionReviewVersions`));
  return errors;
}

function checkFullyQualifiedName(name: string, path: string): Errors {
  if (name === "") return [requiredValue(path)];
  const errors = checkName(dnsSubdomainProblems, name, path);
  if (errors.length === 0 && name.split(".").length < 3)
    errors.push(invalidValue(path, name, "should be a domain with at least three segments separated by dots"));
  return errors;
}

function checkReviewVersions(versions: readonly string[], path: string): Errors {
  if (versions.length === 0) return [requiredValue(path, `must specify one of ${reviewVersions.join(", ")}`)];
  const errors = versions.flatMap((version, index) =>
    versions.indexOf(version) < index
      ? [invalidValue(`${path}[${index}]`, version, "duplicate version")]
      : checkName(dns1035LabelProblems, version, `${path}[${index}]`),
  );
  if (!versions.some((version) => reviewVersions.includes(version)))
    errors.push(invalidValue(path, versions, `must include at least one of ${reviewVersions.join(", ")}`));
  return errors;
}

/** Validates the URL or Service of an admission or conversion webhook. */
export function validateClientConfig({ url, service }: DeepReadonly<WebhookClientConfig>, path: string): Errors {
  if ((url === undefined) === (service === undefined))
    return [requiredValue(path, "exactly one of url or service is required")];
  if (service !== undefined) return validateService(service, `${path}.service`);
  return validateUrl(url ?? "", `${path}.url`);
}

function validateUrl(text: string, path: string): Errors {
  const formatHint = "; desired format: https://host[/path]";
  const url = URL.parse(text);
  // Report an unparsable URL as having the wrong scheme. This is for URLs without a scheme: JavaScript cannot parse
  // them, whereas Kubernetes parses them and then reports the wrong scheme.
  if (url === null || url.protocol !== "https:") {
    const scheme = url?.protocol.slice(0, -1) ?? "";
    return [invalidValue(path, scheme, `'https' is the only allowed URL scheme${formatHint}`)];
  }
  const errors: Errors = [];
  if (url.username !== "" || url.password !== "")
    errors.push(invalidValue(path, url.username, "user information is not permitted in the URL"));
  if (url.hash !== "") errors.push(invalidValue(path, url.hash.slice(1), "fragments are not permitted in the URL"));
  if (url.search !== "")
    errors.push(invalidValue(path, url.search.slice(1), "query parameters are not permitted in the URL"));
  return errors;
}

function validateService(
  { name, namespace, path: urlPath, port }: DeepReadonly<ServiceReference>,
  fieldPath: string,
): Errors {
  const errors: Errors = [];
  if (name === "") errors.push(requiredValue(`${fieldPath}.name`, "service name is required"));
  if (namespace === "") errors.push(requiredValue(`${fieldPath}.namespace`, "service namespace is required"));
  for (const problem of portNumberProblems(port ?? 443))
    errors.push(invalidValue(`${fieldPath}.port`, port, `port is not valid: ${problem}`));
  if (urlPath === undefined || urlPath === "" || urlPath === "/") return errors;
  if (!urlPath.startsWith("/")) errors.push(invalidValue(`${fieldPath}.path`, urlPath, "must start with a '/'"));
  for (const [index, segment] of urlPath.replace(/^\//, "").replace(/\/$/, "").split("/").entries()) {
    const problems =
      segment === "" ? ["may not be empty"] : dnsSubdomainProblems(segment).map((problem) => `: ${problem}`);
    for (const problem of problems)
      errors.push(
        invalidValue(`${fieldPath}.path`, urlPath, `segment[${index}]${problem.startsWith(":") ? "" : " "}${problem}`),
      );
  }
  return errors;
}
