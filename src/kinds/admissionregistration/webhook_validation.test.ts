import { describe, expect, test } from "bun:test";
import { problemsOnCreate, storedObject } from "../machinery/validation.test_support.ts";
import { mutatingWebhookConfigurationKind } from "./mutating_webhook_configuration.ts";

const rule = { operations: ["CREATE"], apiGroups: [""], apiVersions: ["v1"], resources: ["pods"] };
const webhook = {
  name: "pods.example.com",
  admissionReviewVersions: ["v1"],
  sideEffects: "None",
  clientConfig: { url: "https://hooks.example.com/pods" },
  rules: [rule],
};
const problems = (change: object) =>
  problemsOnCreate(mutatingWebhookConfigurationKind, { webhooks: [{ ...webhook, ...change }] });
const ruleProblems = (change: object) => problems({ rules: [{ ...rule, ...change }] });

test("a webhook gets Kubernetes' defaults", () => {
  const service = { namespace: "default", name: "hook" };
  const { webhooks } = storedObject(mutatingWebhookConfigurationKind, {
    webhooks: [{ ...webhook, clientConfig: { service } }],
  });
  expect(webhooks?.[0]).toMatchObject({
    failurePolicy: "Fail",
    matchPolicy: "Equivalent",
    namespaceSelector: {},
    objectSelector: {},
    reinvocationPolicy: "Never",
    timeoutSeconds: 10,
    clientConfig: { service: { ...service, port: 443 } },
    rules: [{ ...rule, scope: "*" }],
  });
});

describe("a webhook is rejected", () => {
  const cases: [string, object, string][] = [
    [
      "if its name is not a domain",
      { name: "pods" },
      'webhooks[0].name: Invalid value: "pods": should be a domain with at least three segments separated by dots',
    ],
    [
      "if it has side effects",
      { sideEffects: "Some" },
      'webhooks[0].sideEffects: Unsupported value: "Some": supported values: "None", "NoneOnDryRun"',
    ],
    [
      "if its timeout exceeds 30 seconds",
      { timeoutSeconds: 60 },
      "webhooks[0].timeoutSeconds: Invalid value: 60: the timeout value must be between 1 and 30 seconds",
    ],
    [
      "without a URL or a Service",
      { clientConfig: {} },
      "webhooks[0].clientConfig: Required value: exactly one of url or service is required",
    ],
    [
      "without TLS",
      { clientConfig: { url: "http://hooks.example.com" } },
      "webhooks[0].clientConfig.url: Invalid value: \"http\": 'https' is the only allowed URL scheme; desired format: https://host[/path]",
    ],
    [
      "with an empty path segment",
      { clientConfig: { service: { namespace: "a", name: "b", path: "/a//b" } } },
      'webhooks[0].clientConfig.service.path: Invalid value: "/a//b": segment[1] may not be empty',
    ],
    [
      "without a supported AdmissionReview version",
      { admissionReviewVersions: ["v2"] },
      'webhooks[0].admissionReviewVersions: Invalid value: ["v2"]: must include at least one of v1, v1beta1',
    ],
    [
      "with an empty match condition",
      { matchConditions: [{ name: "a", expression: " " }] },
      "webhooks[0].matchConditions[0].expression: Required value",
    ],
  ];
  for (const [title, change, text] of cases) test(title, () => expect(problems(change)).toEqual([text]));

  test("with a duplicate name", () => {
    expect(problemsOnCreate(mutatingWebhookConfigurationKind, { webhooks: [webhook, webhook] })).toEqual([
      'webhooks[1].name: Duplicate value: "pods.example.com"',
    ]);
  });
});

describe("a rule is rejected", () => {
  const path = "webhooks[0].rules[0]";
  const cases: [object, string][] = [
    [
      { operations: ["*", "CREATE"] },
      `${path}.operations: Invalid value: ["*","CREATE"]: if '*' is present, must not specify other operations`,
    ],
    [{ apiVersions: [] }, `${path}.apiVersions: Required value`],
    [
      { resources: ["pods/*", "pods/status"] },
      `${path}.resources[1]: Invalid value: "pods/status": if 'pods/*' is present, must not specify pods/status`,
    ],
    [
      { resources: ["*", "pods"] },
      `${path}.resources: Invalid value: ["*","pods"]: if '*' is present, must not specify other resources without subresources`,
    ],
    [{ scope: "All" }, `${path}.scope: Unsupported value: "All": supported values: "*", "Cluster", "Namespaced"`],
  ];
  for (const [change, text] of cases) test(JSON.stringify(change), () => expect(ruleProblems(change)).toEqual([text]));
});
