import { describe, expect, test } from "bun:test";
import { splitHeaderValues } from "../../../env/http.ts";
import { type Responder, wherry } from "../../cluster.test_support.ts";

describe("auth can-i", () => {
  const respondWithReview =
    (allowed: boolean, reason = ""): Responder =>
    ({ method }) =>
      method === "POST" ? { status: { allowed, reason } } : undefined;

  test("resolves a short name to its resource, and impersonates the --as user", async () => {
    const args = [
      "auth",
      "can-i",
      "get",
      "deploy/web",
      "--subresource=scale",
      "--as=joe",
      "--as-group=a",
      "--as-group=b",
    ];
    const { code, out, requests } = await wherry(args, { respond: respondWithReview(true) });
    expect({ code, out }).toEqual({ code: 0, out: "yes\n" });
    expect(requests[0]?.body).toMatchObject({
      kind: "SelfSubjectAccessReview",
      spec: {
        resourceAttributes: {
          verb: "get",
          group: "apps",
          resource: "deployments",
          namespace: "default",
          name: "web",
          subresource: "scale",
        },
      },
    });
    expect(requests[0]?.headers.get("impersonate-user")).toBe("joe");
    expect(splitHeaderValues(requests[0]?.headers.get("impersonate-group") ?? null)).toEqual(["a", "b"]);
  });

  test("prints the reason for a denial and exits with 1", async () => {
    const denied = await wherry(["auth", "can-i", "get", "/metrics"], {
      respond: respondWithReview(false, "not yours"),
    });
    expect(denied).toMatchObject({ code: 1, out: "no - not yours\n" });
    expect(denied.requests[0]?.body).toMatchObject({
      spec: { nonResourceAttributes: { verb: "get", path: "/metrics" } },
    });
    expect(await wherry(["auth", "can-i", "get", "pods", "-q"], { respond: respondWithReview(false) })).toMatchObject({
      code: 1,
      out: "",
    });
  });

  test("warns about an unknown verb, an unknown type or a cluster-scoped resource", async () => {
    const stderrOf = async (...args: string[]) =>
      (await wherry(["auth", "can-i", ...args], { respond: respondWithReview(true) })).err.trim();
    expect(await stderrOf("sail", "pods")).toBe("Warning: verb 'sail' is not a known verb");
    expect(await stderrOf("get", "boats")).toBe("Warning: the server doesn't have a resource type 'boats'");
    expect(await stderrOf("get", "nodes")).toBe("Warning: resource 'nodes' is not namespace scoped");
    expect(await stderrOf("get", "nodes", "-A")).toBe("");
  });

  test("--list merges the verbs of each resource, and prints one row per non-resource URL", async () => {
    const status = {
      incomplete: false,
      resourceRules: [
        { apiGroups: [""], resources: ["pods"], verbs: ["get"] },
        { apiGroups: [""], resources: ["pods"], verbs: ["get", "list"] },
        { apiGroups: ["apps"], resources: ["deployments"], resourceNames: ["web"], verbs: ["*"] },
      ],
      nonResourceRules: [{ nonResourceURLs: ["/livez", "/healthz"], verbs: ["get"] }],
    };
    const { out } = await wherry(["auth", "can-i", "--list"], { respond: () => ({ status }) });
    expect(out).toBe(
      [
        "Resources          Non-Resource URLs   Resource Names   Verbs",
        "deployments.apps   []                  [web]            [*]",
        "pods               []                  []               [get list]",
        "                   [/healthz]          []               [get]",
        "                   [/livez]            []               [get]",
        "",
      ].join("\n"),
    );
  });
});

test("auth whoami prints the authenticated user's attributes", async () => {
  const userInfo = { username: "joe", uid: "7", groups: ["a", "b"], extra: { scopes: ["x"] } };
  const { out } = await wherry(["auth", "whoami"], { respond: () => ({ status: { userInfo } }) });
  expect(out).toBe(
    "ATTRIBUTE       VALUE\nUsername        joe\nUID             7\nGroups          [a b]\nExtra: scopes   [x]\n",
  );
});

describe("auth reconcile", () => {
  const apiVersion = "rbac.authorization.k8s.io/v1";
  const rule = (...verbs: string[]) => ({ apiGroups: [""], resources: ["pods"], verbs });
  const role = (...rules: object[]) => ({
    apiVersion,
    kind: "Role",
    metadata: { name: "r", namespace: "shop" },
    rules,
  });
  const binding = (roleName: string, ...names: string[]) => ({
    apiVersion,
    kind: "ClusterRoleBinding",
    metadata: { name: "b" },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: roleName },
    subjects: names.map((name) => ({ apiGroup: "rbac.authorization.k8s.io", kind: "User", name })),
  });
  /** Runs `auth reconcile` with `desired` in a file, against a server that has `existing`. */
  async function runReconcile(desired: object, existing: object | undefined, ...args: string[]) {
    const respond: Responder = ({ method, body }) => (method === "GET" ? existing : (body ?? {}));
    const files = { "/home/me/rbac.json": JSON.stringify(desired) };
    const { code, out, err, requests } = await wherry(["auth", "reconcile", "-f", "rbac.json", ...args], {
      respond,
      files,
    });
    const writes = requests.filter(({ method }) => method !== "GET");
    return { code, out, err, writes: writes.map(({ method }) => method), body: writes.at(-1)?.body };
  }

  test("creates a missing role and its namespace", async () => {
    const { out, err, writes, body } = await runReconcile(role(rule("get", "list")), undefined);
    expect(out).toBe("role.rbac.authorization.k8s.io/r reconciled\n");
    expect(err).toBe(
      "\treconciliation required create\n\tmissing rules added:\n" +
        "\t\t{Verbs:[get list] APIGroups:[] Resources:[pods] ResourceNames:[] NonResourceURLs:[]}\n",
    );
    expect([writes, body]).toEqual([["POST", "POST"], role(rule("get", "list"))]);
  });

  test("adds missing rules and keeps extra rules unless --remove-extra-permissions is given", async () => {
    const existing = role(rule("list", "watch"));
    const merged = await runReconcile(role(rule("get", "list")), existing);
    expect([merged.writes, merged.body]).toEqual([["PUT"], role(rule("list", "watch"), rule("get"))]);
    const exact = await runReconcile(role(rule("get", "list")), existing, "--remove-extra-permissions");
    expect(exact.body).toEqual(role(rule("get", "list")));
    expect(exact.err).toContain("\textra rules removed:\n\t\t{Verbs:[watch] ");
    expect(await runReconcile(role(rule("get")), role(rule("*")))).toMatchObject({ writes: [], err: "" });
    const dryRun = await runReconcile(role(rule("get")), existing, "--dry-run=client");
    expect([dryRun.out, dryRun.writes]).toEqual(["role.rbac.authorization.k8s.io/r reconciled (dry run)\n", []]);
  });

  test("merges a binding's subjects, and re-creates the binding if its roleRef changes", async () => {
    const mergedSubjects = await runReconcile(binding("view", "ann"), binding("view", "joe"));
    expect([mergedSubjects.writes, mergedSubjects.body]).toEqual([["PUT"], binding("view", "joe", "ann")]);
    const replacedSubjects = await runReconcile(
      binding("view", "ann"),
      binding("view", "joe"),
      "--remove-extra-subjects",
    );
    expect(replacedSubjects.body).toEqual(binding("view", "ann"));
    const changedRole = await runReconcile(binding("edit", "ann"), binding("view", "joe"));
    expect([changedRole.writes, changedRole.body]).toEqual([["DELETE", "POST"], binding("edit", "ann")]);
    expect(changedRole.err).toBe("\treconciliation required recreate\n");
  });

  test("skips objects with autoupdate: false, and objects that are not RBAC", async () => {
    const existing = role(rule("get"));
    const annotations = { "rbac.authorization.kubernetes.io/autoupdate": "false" };
    const skipped = await runReconcile(role(rule("list")), {
      ...existing,
      metadata: { ...existing.metadata, annotations },
    });
    expect(skipped.writes).toEqual([]);
    expect(skipped.err).toContain("required update, but object opted out");
    const settings = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "settings" } };
    expect(await runReconcile(settings, undefined)).toEqual({ code: 0, out: "", err: "", writes: [], body: undefined });
  });
});

describe("create for RBAC objects", () => {
  const echo: Responder = ({ method, body }) => (method === "POST" ? body : undefined);
  const createdBody = async (...args: string[]) =>
    (await wherry(["create", ...args], { respond: echo })).requests[0]?.body;
  const apiGroup = "rbac.authorization.k8s.io";

  test("create role builds one rule per API group", async () => {
    expect(
      await createdBody("role", "r", "--verb=get,list", "--resource=po,deploy/scale,svc", "--resource-name=web"),
    ).toEqual({
      apiVersion: `${apiGroup}/v1`,
      kind: "Role",
      metadata: { name: "r", namespace: "default" },
      rules: [
        { apiGroups: [""], resourceNames: ["web"], resources: ["pods", "services"], verbs: ["get", "list"] },
        { apiGroups: ["apps"], resourceNames: ["web"], resources: ["deployments/scale"], verbs: ["get", "list"] },
      ],
    });
    expect(await createdBody("clusterrole", "r", "--verb=get", "--non-resource-url=/metrics")).toMatchObject({
      rules: [{ nonResourceURLs: ["/metrics"], verbs: ["get"] }],
    });
    expect(await createdBody("clusterrole", "r", "--aggregation-rule=team=blue")).toMatchObject({
      aggregationRule: { clusterRoleSelectors: [{ matchLabels: { team: "blue" } }] },
      rules: null,
    });
  });

  test("create clusterrole warns about rule flags with --aggregation-rule", async () => {
    const create = (...flags: string[]) =>
      wherry(["create", "clusterrole", "r", "--aggregation-rule=team=blue", ...flags], { respond: echo });
    expect((await create()).err).toBe("");
    for (const flag of ["--verb=get", "--resource=pods", "--resource-name=web", "--non-resource-url=/metrics"])
      expect((await create(flag)).err).toContain("no effect with --aggregation-rule");
  });

  test("create rolebinding and clusterrolebinding set the roleRef and all subjects", async () => {
    const subjectFlags = ["--user=joe", "--group=staff", "--serviceaccount=default:deploy"];
    const subjects = [
      { apiGroup, kind: "User", name: "joe" },
      { apiGroup, kind: "Group", name: "staff" },
      { kind: "ServiceAccount", name: "deploy", namespace: "default" },
    ];
    expect(await createdBody("rolebinding", "b", "--role=r", ...subjectFlags)).toMatchObject({
      metadata: { name: "b", namespace: "default" },
      roleRef: { apiGroup, kind: "Role", name: "r" },
      subjects,
    });
    const clusterBinding = await createdBody("clusterrolebinding", "b", "--clusterrole=view", ...subjectFlags);
    expect(clusterBinding).toMatchObject({ metadata: { name: "b" }, roleRef: { kind: "ClusterRole" }, subjects });
  });

  test("rejects missing or invalid flags without contacting the server", async () => {
    const stderrOf = async (...args: string[]) => {
      const { err, code, requests } = await wherry(["create", ...args], { respond: echo });
      expect({ code, requests }).toEqual({ code: 2, requests: [] });
      return err;
    };
    expect(await stderrOf("role", "r", "--resource=pods")).toContain("at least one verb must be specified");
    expect(await stderrOf("role", "r", "--verb=get")).toContain("at least one resource must be specified");
    expect(await stderrOf("rolebinding", "b")).toContain("exactly one of clusterrole or role must be specified");
    expect(await stderrOf("rolebinding", "b", "--role=r", "--serviceaccount=x")).toContain(
      "must be <namespace>:<name>",
    );
  });

  test("create token prints only the token", async () => {
    const { out, requests } = await wherry(["create", "token", "deploy", "--duration=24h"], {
      respond: () => ({ status: { token: "ey.j.x" } }),
    });
    expect(out).toBe("ey.j.x\n");
    expect(requests[0]).toMatchObject({
      path: "/api/v1/namespaces/default/serviceaccounts/deploy/token",
      body: { kind: "TokenRequest", spec: { expirationSeconds: 86_400 } },
    });
  });
});
