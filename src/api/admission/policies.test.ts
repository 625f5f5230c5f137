import { beforeEach, describe, expect, test } from "bun:test";
import type { Identity } from "../core.ts";
import { rejectionOf, TestCluster, valueAt } from "../registry/cluster.test_support.ts";
import type { AdmissionRequest } from "./admission.ts";

let cluster: TestCluster;
let auditAnnotationsOfLastRequest: AdmissionRequest["auditAnnotations"];

beforeEach(async () => {
  const spy = {
    name: "Spy",
    mutate: (request: AdmissionRequest) => {
      auditAnnotationsOfLastRequest = request.auditAnnotations;
    },
  };
  cluster = await TestCluster.started({ admission: [spy] });
});

const configMapRule = { operations: ["*"], apiGroups: [""], apiVersions: ["v1"], resources: ["configmaps"] };
const deploymentRule = { operations: ["CREATE"], apiGroups: ["apps"], apiVersions: ["v1"], resources: ["deployments"] };

async function createPolicy(spec: object, binding: object = {}, name = "test"): Promise<void> {
  await cluster.create("validatingadmissionpolicies", {
    metadata: { name },
    spec: { matchConstraints: { resourceRules: [configMapRule] }, ...spec },
  });
  await cluster.create("validatingadmissionpolicybindings", {
    metadata: { name: `${name}-binding` },
    spec: { policyName: name, validationActions: ["Deny"], ...binding },
  });
}
const specWithValidation = (expression: string, extraFields: object = {}) => ({
  validations: [{ expression, ...extraFields }],
});
const configMap = (name: string, data: Record<string, string> = {}, labels: Record<string, string> = {}) => ({
  metadata: { name, labels },
  data,
});
const createConfigMap = (name: string, data?: Record<string, string>) =>
  cluster.create("configmaps", configMap(name, data));

describe("a validating policy", () => {
  test("denies with Kubernetes' message, code and reason", async () => {
    await createPolicy(specWithValidation("object.data.size() < 2"));
    await createConfigMap("small", { a: "" });
    const error = await rejectionOf(createConfigMap("large", { a: "", b: "" }));
    const denial =
      "ValidatingAdmissionPolicy 'test' with binding 'test-binding' denied request: failed expression: object.data.size() < 2";
    expect(error.message).toBe(`configmaps "large" is forbidden: ${denial}`);
    expect([error.code, error.reason]).toEqual([422, "Invalid"]);
    expect(error.details?.causes).toEqual([{ message: denial }]);
  });

  test("uses message, messageExpression and reason", async () => {
    const messageExpression = "'not ' + object.data.color";
    await createPolicy(
      specWithValidation("object.data.color == 'blue'", {
        message: "wrong color",
        messageExpression,
        reason: "Forbidden",
      }),
    );
    const error = await rejectionOf(createConfigMap("a", { color: "red" }));
    expect(error.message).toEndWith("denied request: not red");
    expect([error.code, error.reason]).toEqual([403, "Forbidden"]);
    await cluster.delete("validatingadmissionpolicybindings", "test-binding");
    await createPolicy(
      specWithValidation("false", { message: "wrong color", messageExpression: "string(1 / 0)" }),
      {},
      "next",
    );
    expect((await rejectionOf(createConfigMap("a"))).message).toEndWith("denied request: wrong color");
  });

  test("stops applying when its binding is deleted", async () => {
    await createPolicy(specWithValidation("false"));
    await rejectionOf(createConfigMap("a"));
    await cluster.delete("validatingadmissionpolicybindings", "test-binding");
    await createConfigMap("a");
  });

  test("sees the request, the namespace, the old object and its own variables", async () => {
    await cluster.create("namespaces", { metadata: { name: "strict", labels: { level: "high" } } });
    const variables = [
      { name: "level", expression: "namespaceObject.metadata.labels[?'level'].orValue('low')" },
      { name: "high", expression: "variables.level == 'high'" },
    ];
    const isAdmin = "request.userInfo.username == 'admin' && request.namespace == namespaceObject.metadata.name";
    const validations = [
      { expression: `!variables.high || has(object.data.owner)`, message: "owner" },
      { expression: isAdmin, message: "user" },
      { expression: "request.operation != 'UPDATE' || object.data == oldObject.data", message: "changed" },
    ];
    await createPolicy({ variables, validations });
    await createConfigMap("a", { x: "1" });
    expect(
      (await rejectionOf(cluster.create("configmaps", configMap("a", { x: "1" }), { namespace: "strict" }))).message,
    ).toEndWith("owner");
    expect((await rejectionOf(cluster.update("configmaps", "a", configMap("a", { x: "2" })))).message).toEndWith(
      "changed",
    );
    const eve: Identity = { name: "eve", groups: ["system:masters"] };
    expect((await rejectionOf(cluster.create("configmaps", configMap("b"), { identity: eve }))).message).toEndWith(
      "user",
    );
  });

  test("sees a deletion through oldObject", async () => {
    await createPolicy(
      specWithValidation("request.operation != 'DELETE' || (object == null && !('keep' in oldObject.data))"),
    );
    await createConfigMap("a", { keep: "" });
    expect((await rejectionOf(cluster.delete("configmaps", "a"))).code).toBe(422);
  });

  test("can warn or audit instead of denying", async () => {
    await createPolicy(specWithValidation("false", { message: "no" }), { validationActions: ["Warn", "Audit"] });
    const { warnings } = await cluster.send("create", "configmaps", {}, configMap("a"));
    expect(warnings).toEqual([
      "Validation failed for ValidatingAdmissionPolicy 'test' with binding 'test-binding': no",
    ]);
    expect(
      JSON.parse(auditAnnotationsOfLastRequest.get("validation.policy.admission.k8s.io/validation_failure") ?? ""),
    ).toEqual([
      {
        message: "no",
        policy: "test",
        binding: "test-binding",
        expressionIndex: 0,
        validationActions: ["Warn", "Audit"],
      },
    ]);
  });

  test("annotates the audit log", async () => {
    const auditAnnotations = [
      { key: "size", valueExpression: "'has ' + string(object.data.size())" },
      { key: "nothing", valueExpression: "null" },
    ];
    await createPolicy({ auditAnnotations });
    await createConfigMap("a", { b: "" });
    expect([...auditAnnotationsOfLastRequest]).toEqual([["test/size", "has 1"]]);
  });

  test("denies on an evaluation error, unless its failurePolicy is Ignore", async () => {
    await createPolicy({ ...specWithValidation("object.missing.field == 1") });
    expect((await rejectionOf(createConfigMap("a"))).message).toEndWith(
      "denied request: expression 'object.missing.field == 1' resulted in error: no such key: missing",
    );
    await cluster.delete("validatingadmissionpolicies", "test");
    await createPolicy({ ...specWithValidation("object.missing.field == 1"), failurePolicy: "Ignore" }, {}, "open");
    await createConfigMap("a");
  });

  test("applies only to requests that its conditions, rules and selectors match", async () => {
    const matchConditions = [{ name: "not-skipped", expression: "!object.metadata.name.startsWith('skip')" }];
    const excludeResourceRules = [{ ...configMapRule, resourceNames: ["except"] }];
    const objectSelector = { matchLabels: { checked: "yes" } };
    await createPolicy(
      {
        ...specWithValidation("false"),
        matchConditions,
        matchConstraints: { resourceRules: [configMapRule], excludeResourceRules },
      },
      { matchResources: { objectSelector } },
    );
    const matchingLabels = { checked: "yes" };
    for (const object of [
      configMap("a"),
      configMap("skip-a", {}, matchingLabels),
      configMap("except", {}, matchingLabels),
    ])
      await cluster.create("configmaps", object);
    await rejectionOf(cluster.create("configmaps", configMap("b", {}, matchingLabels)));
  });

  test("can query the authorizer about the requesting user or about a ServiceAccount", async () => {
    const isAllowedExpression = (verb: string) =>
      `authorizer.group('').resource('pods').namespace('default').check('${verb}').allowed()`;
    await createPolicy(
      specWithValidation(`${isAllowedExpression("create")} && authorizer.requestResource.check('create').allowed()`),
    );
    await createConfigMap("a");
    await cluster.delete("validatingadmissionpolicies", "test");
    const serviceAccountCheck = `authorizer.serviceAccount('default', 'nobody').group('').resource('pods').check('get')`;
    await createPolicy(specWithValidation(`${serviceAccountCheck}.allowed()`), {}, "account");
    expect((await rejectionOf(createConfigMap("b"))).code).toBe(422);
  });

  test("denies the request if an expression exceeds the cost limit", async () => {
    const data = Object.fromEntries(Array.from({ length: 2_000 }, (_, index) => [`k${index}`, ""]));
    await createPolicy(specWithValidation("object.data.all(a, object.data.all(b, a != '' && b != ''))"));
    expect((await rejectionOf(createConfigMap("a", data))).message).toEndWith(
      "operation cancelled: actual cost limit exceeded",
    );
  });

  test("cannot block changes to policies and bindings", async () => {
    const matchAllRule = { operations: ["*"], apiGroups: ["*"], apiVersions: ["*"], resources: ["*"] };
    await createPolicy({ ...specWithValidation("false"), matchConstraints: { resourceRules: [matchAllRule] } });
    await rejectionOf(createConfigMap("a"));
    await cluster.delete("validatingadmissionpolicybindings", "test-binding");
    await createConfigMap("a");
  });
});

describe("parameters of a policy", () => {
  const paramKind = { apiVersion: "v1", kind: "ConfigMap" };
  const writeConstraints = { resourceRules: [{ ...configMapRule, operations: ["CREATE", "UPDATE"] }] };
  const sizeLimitPolicy = {
    matchConstraints: writeConstraints,
    paramKind,
    ...specWithValidation("!has(object.data.size) || int(object.data.size) <= int(params.data.limit)"),
  };
  const inLimitsNamespace = { namespace: "limits", parameterNotFoundAction: "Deny" };

  beforeEach(async () => {
    await cluster.create("namespaces", { metadata: { name: "limits" } });
    for (const [name, limit] of [
      ["small", "3"],
      ["large", "30"],
    ] as const)
      await cluster.create("configmaps", configMap(name, { limit }, { use: "limits" }), { namespace: "limits" });
  });

  test("come from the object that the binding names", async () => {
    await createPolicy(sizeLimitPolicy, { paramRef: { name: "small", ...inLimitsNamespace } });
    await createConfigMap("a", { size: "3" });
    expect((await rejectionOf(createConfigMap("b", { size: "4" }))).code).toBe(422);
  });

  test("come from all objects that the binding selects, and the policy must pass with each object", async () => {
    await createPolicy(sizeLimitPolicy, {
      paramRef: { selector: { matchLabels: { use: "limits" } }, ...inLimitsNamespace },
    });
    await rejectionOf(createConfigMap("b", { size: "4" }));
    await cluster.delete("configmaps", "small", undefined, { namespace: "limits" });
    await createConfigMap("b", { size: "4" });
  });

  test("are handled according to parameterNotFoundAction if they are missing", async () => {
    await createPolicy(sizeLimitPolicy, { paramRef: { name: "gone", ...inLimitsNamespace } });
    expect((await rejectionOf(createConfigMap("a"))).message).toEndWith(
      "denied request: failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction",
    );
    await cluster.delete("validatingadmissionpolicies", "test");
    await createPolicy(
      sizeLimitPolicy,
      { paramRef: { name: "gone", ...inLimitsNamespace, parameterNotFoundAction: "Allow" } },
      "open",
    );
    await createConfigMap("a", { size: "99" });
  });

  test("cause a policy configuration error if their kind is unknown", async () => {
    const specWithUnknownKind = {
      paramKind: { apiVersion: "example.com/v1", kind: "Limit" },
      ...specWithValidation("params != null"),
    };
    await createPolicy(specWithUnknownKind, { paramRef: { name: "a", parameterNotFoundAction: "Allow" } });
    expect((await rejectionOf(createConfigMap("a"))).message).toEndWith(
      "ValidatingAdmissionPolicy 'test' denied request: failed to configure policy: failed to find resource referenced by paramKind: 'example.com/v1, Kind=Limit'",
    );
  });
});

describe("expressions are checked when they are stored:", () => {
  test("an invalid policy is rejected with the field path", async () => {
    const spec = {
      matchConstraints: { resourceRules: [configMapRule] },
      variables: [{ name: "a", expression: "variables.b" }],
      validations: [{ expression: "object.x +", messageExpression: "1" }, { expression: "'text'" }],
    };
    const error = await rejectionOf(cluster.create("validatingadmissionpolicies", { metadata: { name: "a" }, spec }));
    expect(error.details?.causes?.map(({ field }) => field)).toEqual([
      "spec.variables[0].expression",
      "spec.validations[0].expression",
      "spec.validations[0].messageExpression",
      "spec.validations[1].expression",
    ]);
    expect(error.message).toContain("compilation failed: ERROR: <input>:1:10: undefined field 'b'");
    expect(error.message).toContain("must evaluate to bool but got string");
  });

  test("a webhook's match conditions are also checked", async () => {
    const webhook = {
      name: "a.example.com",
      admissionReviewVersions: ["v1"],
      sideEffects: "None",
      clientConfig: { url: "https://example.com/" },
      matchConditions: [{ name: "a", expression: "params.x" }],
    };
    const configuration = { metadata: { name: "a" }, webhooks: [webhook] };
    const error = await rejectionOf(cluster.create("validatingwebhookconfigurations", configuration));
    expect(error.message).toContain(
      `webhooks[0].matchConditions[0].expression: Invalid value: "params.x": compilation failed: ERROR: <input>:1:1: undeclared reference to 'params'`,
    );
  });

  test("type errors are reported as warnings in the policy's status", async () => {
    const matchConstraints = { resourceRules: [deploymentRule] };
    const validations = [
      { expression: "object.spec.replicas > '1'" },
      { expression: "object.spec.replicas > 1 && object.metadata.namespace != ''" },
      { expression: "object.spec.maxRetries < 5" },
    ];
    const spec = { matchConstraints, validations };
    const created = await cluster.create("validatingadmissionpolicies", { metadata: { name: "a" }, spec });
    expect(created.status).toEqual({
      observedGeneration: 1,
      typeChecking: {
        expressionWarnings: [
          {
            fieldRef: "spec.validations[0].expression",
            warning:
              "apps/v1, Kind=Deployment: ERROR: <input>:1:22: found no matching overload for '_>_' applied to '(int, string)'\n | object.spec.replicas > '1'\n | .....................^\n",
          },
          {
            fieldRef: "spec.validations[2].expression",
            warning:
              "apps/v1, Kind=Deployment: ERROR: <input>:1:12: undefined field 'maxRetries'\n | object.spec.maxRetries < 5\n | ...........^\n",
          },
        ],
      },
    });
    const validSpec = { matchConstraints, validations: [validations[1]] };
    const updated = await cluster.update("validatingadmissionpolicies", "a", {
      metadata: { name: "a" },
      spec: validSpec,
    });
    expect(updated.status).toEqual({ observedGeneration: 2, typeChecking: {} });
    expect(valueAt(updated, "metadata.generation")).toBe(2);
  });
});

describe("a mutating policy", () => {
  const applyConfigurationMutation = (expression: string) => ({
    patchType: "ApplyConfiguration",
    applyConfiguration: { expression },
  });
  const jsonPatchMutation = (expression: string) => ({ patchType: "JSONPatch", jsonPatch: { expression } });
  async function createMutatingPolicy(mutations: object[], extraFields: object = {}, name = "test"): Promise<void> {
    await cluster.create("mutatingadmissionpolicies", {
      metadata: { name },
      spec: {
        matchConstraints: {
          resourceRules: [{ ...configMapRule, operations: ["CREATE"], resources: ["configmaps", "pods"] }],
        },
        reinvocationPolicy: "Never",
        mutations,
        ...extraFields,
      },
    });
    await cluster.create("mutatingadmissionpolicybindings", { metadata: { name }, spec: { policyName: name } });
  }
  const pod = { metadata: { name: "web" }, spec: { containers: [{ name: "a", image: "a" }] } };

  test("merges an apply configuration by list key and fills in defaults, but may not change an atomic list", async () => {
    await createMutatingPolicy([
      applyConfigurationMutation(`Object{
        metadata: Object.metadata{labels: {'team': 'sea'}},
        spec: Object.spec{initContainers: [Object.spec.initContainers{name: 'init', image: 'init'}]}
      }`),
      applyConfigurationMutation(
        "Object{spec: Object.spec{containers: [Object.spec.containers{name: 'a', command: ['run']}]}}",
      ),
    ]);
    const rejection = await cluster.create("pods", pod).catch((error) => error);
    expect(rejection.message).toContain("may not mutate atomic arrays, maps or structs: .spec.containers[0].command");
    await cluster.delete("mutatingadmissionpolicies", "test");
    await createMutatingPolicy(
      [
        applyConfigurationMutation(`Object{
        metadata: Object.metadata{labels: {'team': 'sea'}},
        spec: Object.spec{initContainers: [Object.spec.initContainers{name: 'init', image: 'init'}]}
      }`),
        applyConfigurationMutation(
          "Object{spec: Object.spec{containers: [Object.spec.containers{name: 'a', workingDir: '/srv'}]}}",
        ),
      ],
      {},
      "right",
    );
    const web = await cluster.create("pods", pod);
    expect(valueAt(web, "metadata.labels")).toEqual({ team: "sea" });
    expect(valueAt(web, "spec.initContainers.0")).toMatchObject({ name: "init", imagePullPolicy: "Always" });
    expect(valueAt(web, "spec.containers")).toEqual([expect.objectContaining({ image: "a", workingDir: "/srv" })]);
  });

  test("applies a JSON patch, and skips the patch if its test operation fails", async () => {
    const key = "jsonpatch.escapeKey('example.com/a')";
    await createMutatingPolicy([
      jsonPatchMutation(
        `[JSONPatch{op: 'add', path: '/metadata/labels/' + ${key}, value: string(object.data.size())}]`,
      ),
      jsonPatchMutation(
        "[JSONPatch{op: 'test', path: '/data/x', value: 'y'}, JSONPatch{op: 'remove', path: '/data/x'}]",
      ),
    ]);
    const created = await cluster.create("configmaps", configMap("a", { x: "1" }, { own: "" }));
    expect(created).toMatchObject({ data: { x: "1" }, metadata: { labels: { own: "", "example.com/a": "1" } } });
  });

  test("runs in name order, and runs a second time if its reinvocationPolicy is IfNeeded", async () => {
    const recordKeyCount = (name: string) =>
      jsonPatchMutation(`[JSONPatch{op: 'add', path: '/data/${name}-saw-' + string(object.data.size()), value: ''}]`);
    await createMutatingPolicy([recordKeyCount("first")], { reinvocationPolicy: "IfNeeded" }, "a-first");
    await createMutatingPolicy([recordKeyCount("second")], {}, "b-second");
    expect(Object.keys(Object((await createConfigMap("a", { own: "" })).data))).toEqual([
      "own",
      "first-saw-1",
      "second-saw-2",
      "first-saw-3",
    ]);
  });

  test("denies on an error, unless its failurePolicy is Ignore", async () => {
    const mistypedMutation = applyConfigurationMutation("Object{data: Object.spec{x: '1'}}");
    await createMutatingPolicy([mistypedMutation]);
    const error = await rejectionOf(createConfigMap("a"));
    expect([error.code, error.message]).toEqual([
      403,
      `policy 'test' with binding 'test' denied request: type mismatch: unexpected type name "Object.spec", expected "Object.data", which matches field name path from root Object type`,
    ]);
    await cluster.delete("mutatingadmissionpolicies", "test");
    await createMutatingPolicy([mistypedMutation], { failurePolicy: "Ignore" }, "open");
    await createConfigMap("a");
  });

  test("must evaluate to the type that its patchType requires", async () => {
    expect((await rejectionOf(createMutatingPolicy([applyConfigurationMutation("{'a': 1}")]))).message).toContain(
      "must evaluate to Object but got map(string, int)",
    );
    expect((await rejectionOf(createMutatingPolicy([jsonPatchMutation("Object{}")]))).message).toContain(
      "must evaluate to list(JSONPatch) but got Object",
    );
  });
});
