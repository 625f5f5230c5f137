import { describe, expect, test } from "bun:test";
import { splitHeaderValues } from "../../../env/http.ts";
import { type Answer, wherry } from "../../cluster.test_support.ts";

describe("auth can-i", () => {
  const rights =
    (allowed: boolean, reason = ""): Answer =>
    ({ method }) =>
      method === "POST" ? { status: { allowed, reason } } : undefined;

  test("asks for the resource that a word means, as whoever --as says", async () => {
    const words = [
      "auth",
      "can-i",
      "get",
      "deploy/web",
      "--subresource=scale",
      "--as=joe",
      "--as-group=a",
      "--as-group=b",
    ];
    const { code, out, requests } = await wherry(words, { answer: rights(true) });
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

  test("no is exit code 1, with the reason; -q says nothing", async () => {
    const no = await wherry(["auth", "can-i", "get", "/metrics"], { answer: rights(false, "not yours") });
    expect(no).toMatchObject({ code: 1, out: "no - not yours\n" });
    expect(no.requests[0]?.body).toMatchObject({ spec: { nonResourceAttributes: { verb: "get", path: "/metrics" } } });
    expect(await wherry(["auth", "can-i", "get", "pods", "-q"], { answer: rights(false) })).toMatchObject({
      code: 1,
      out: "",
    });
  });

  test("warns of verbs and types that nobody knows, and of a namespace that does not matter", async () => {
    const told = async (...words: string[]) =>
      (await wherry(["auth", "can-i", ...words], { answer: rights(true) })).err.trim();
    expect(await told("sail", "pods")).toBe("Warning: verb 'sail' is not a known verb");
    expect(await told("get", "boats")).toBe("Warning: the server doesn't have a resource type 'boats'");
    expect(await told("get", "nodes")).toBe("Warning: resource 'nodes' is not namespace scoped");
    expect(await told("get", "nodes", "-A")).toBe("");
  });

  test("--list joins the verbs of a resource, and names each path", async () => {
    const status = {
      incomplete: false,
      resourceRules: [
        { apiGroups: [""], resources: ["pods"], verbs: ["get"] },
        { apiGroups: [""], resources: ["pods"], verbs: ["get", "list"] },
        { apiGroups: ["apps"], resources: ["deployments"], resourceNames: ["web"], verbs: ["*"] },
      ],
      nonResourceRules: [{ nonResourceURLs: ["/livez", "/healthz"], verbs: ["get"] }],
    };
    const { out } = await wherry(["auth", "can-i", "--list"], { answer: () => ({ status }) });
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

test("auth whoami shows who the server takes one for", async () => {
  const userInfo = { username: "joe", uid: "7", groups: ["a", "b"], extra: { scopes: ["x"] } };
  const { out } = await wherry(["auth", "whoami"], { answer: () => ({ status: { userInfo } }) });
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
  const binding = (to: string, ...names: string[]) => ({
    apiVersion,
    kind: "ClusterRoleBinding",
    metadata: { name: "b" },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: to },
    subjects: names.map((name) => ({ apiGroup: "rbac.authorization.k8s.io", kind: "User", name })),
  });
  /** Runs `auth reconcile` with `desired` in a file, against a server that has `existing`. */
  async function reconciled(wanted: object, present: object | undefined, ...words: string[]) {
    const answer: Answer = ({ method, body }) => (method === "GET" ? present : (body ?? {}));
    const files = { "/home/me/rbac.json": JSON.stringify(wanted) };
    const { code, out, err, requests } = await wherry(["auth", "reconcile", "-f", "rbac.json", ...words], {
      answer,
      files,
    });
    const writes = requests.filter(({ method }) => method !== "GET");
    return { code, out, err, writes: writes.map(({ method }) => method), body: writes.at(-1)?.body };
  }

  test("makes what is not there, with its namespace", async () => {
    const { out, err, writes, body } = await reconciled(role(rule("get", "list")), undefined);
    expect(out).toBe("role.rbac.authorization.k8s.io/r reconciled\n");
    expect(err).toBe(
      "\treconciliation required create\n\tmissing rules added:\n" +
        "\t\t{Verbs:[get list] APIGroups:[] Resources:[pods] ResourceNames:[] NonResourceURLs:[]}\n",
    );
    expect([writes, body]).toEqual([["POST", "POST"], role(rule("get", "list"))]);
  });

  test("adds what a role lacks, and takes away only what it is told to", async () => {
    const present = role(rule("list", "watch"));
    const more = await reconciled(role(rule("get", "list")), present);
    expect([more.writes, more.body]).toEqual([["PUT"], role(rule("list", "watch"), rule("get"))]);
    const exact = await reconciled(role(rule("get", "list")), present, "--remove-extra-permissions");
    expect(exact.body).toEqual(role(rule("get", "list")));
    expect(exact.err).toContain("\textra rules removed:\n\t\t{Verbs:[watch] ");
    expect(await reconciled(role(rule("get")), role(rule("*")))).toMatchObject({ writes: [], err: "" });
    const dry = await reconciled(role(rule("get")), present, "--dry-run=client");
    expect([dry.out, dry.writes]).toEqual(["role.rbac.authorization.k8s.io/r reconciled (dry run)\n", []]);
  });

  test("a binding keeps whom it has, and is made anew for another role", async () => {
    const both = await reconciled(binding("view", "ann"), binding("view", "joe"));
    expect([both.writes, both.body]).toEqual([["PUT"], binding("view", "joe", "ann")]);
    const only = await reconciled(binding("view", "ann"), binding("view", "joe"), "--remove-extra-subjects");
    expect(only.body).toEqual(binding("view", "ann"));
    const other = await reconciled(binding("edit", "ann"), binding("view", "joe"));
    expect([other.writes, other.body]).toEqual([["DELETE", "POST"], binding("edit", "ann")]);
    expect(other.err).toBe("\treconciliation required recreate\n");
  });

  test("what opted out is left alone, and so is what is no role", async () => {
    const present = role(rule("get"));
    const annotations = { "rbac.authorization.kubernetes.io/autoupdate": "false" };
    const left = await reconciled(role(rule("list")), { ...present, metadata: { ...present.metadata, annotations } });
    expect(left.writes).toEqual([]);
    expect(left.err).toContain("required update, but object opted out");
    const settings = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "settings" } };
    expect(await reconciled(settings, undefined)).toEqual({ code: 0, out: "", err: "", writes: [], body: undefined });
  });
});

describe("create of who may do what", () => {
  const echo: Answer = ({ method, body }) => (method === "POST" ? body : undefined);
  const made = async (...words: string[]) => (await wherry(["create", ...words], { answer: echo })).requests[0]?.body;
  const apiGroup = "rbac.authorization.k8s.io";

  test("a role has a rule for each API group among its resources", async () => {
    expect(await made("role", "r", "--verb=get,list", "--resource=po,deploy/scale,svc", "--resource-name=web")).toEqual(
      {
        apiVersion: `${apiGroup}/v1`,
        kind: "Role",
        metadata: { name: "r", namespace: "default" },
        rules: [
          { apiGroups: [""], resourceNames: ["web"], resources: ["pods", "services"], verbs: ["get", "list"] },
          { apiGroups: ["apps"], resourceNames: ["web"], resources: ["deployments/scale"], verbs: ["get", "list"] },
        ],
      },
    );
    expect(await made("clusterrole", "r", "--verb=get", "--non-resource-url=/metrics")).toMatchObject({
      rules: [{ nonResourceURLs: ["/metrics"], verbs: ["get"] }],
    });
    expect(await made("clusterrole", "r", "--aggregation-rule=team=blue")).toMatchObject({
      aggregationRule: { clusterRoleSelectors: [{ matchLabels: { team: "blue" } }] },
      rules: null,
    });
  });

  test("a binding names the role and everybody who gets it", async () => {
    const who = ["--user=joe", "--group=staff", "--serviceaccount=default:deploy"];
    const subjects = [
      { apiGroup, kind: "User", name: "joe" },
      { apiGroup, kind: "Group", name: "staff" },
      { kind: "ServiceAccount", name: "deploy", namespace: "default" },
    ];
    expect(await made("rolebinding", "b", "--role=r", ...who)).toMatchObject({
      metadata: { name: "b", namespace: "default" },
      roleRef: { apiGroup, kind: "Role", name: "r" },
      subjects,
    });
    const everywhere = await made("clusterrolebinding", "b", "--clusterrole=view", ...who);
    expect(everywhere).toMatchObject({ metadata: { name: "b" }, roleRef: { kind: "ClusterRole" }, subjects });
  });

  test("what is missing or contradicts itself is told before a server is asked", async () => {
    const told = async (...words: string[]) => {
      const { err, code, requests } = await wherry(["create", ...words], { answer: echo });
      expect({ code, requests }).toEqual({ code: 2, requests: [] });
      return err;
    };
    expect(await told("role", "r", "--resource=pods")).toContain("at least one verb must be specified");
    expect(await told("role", "r", "--verb=get")).toContain("at least one resource must be specified");
    expect(await told("rolebinding", "b")).toContain("exactly one of clusterrole or role must be specified");
    expect(await told("rolebinding", "b", "--role=r", "--serviceaccount=x")).toContain("must be <namespace>:<name>");
  });

  test("a token is printed alone", async () => {
    const { out, requests } = await wherry(["create", "token", "deploy", "--duration=24h"], {
      answer: () => ({ status: { token: "ey.j.x" } }),
    });
    expect(out).toBe("ey.j.x\n");
    expect(requests[0]).toMatchObject({
      path: "/api/v1/namespaces/default/serviceaccounts/deploy/token",
      body: { kind: "TokenRequest", spec: { expirationSeconds: 86_400 } },
    });
  });
});
