import { expect, test } from "bun:test";
import { type Responder, wherry } from "../cluster.test_support.ts";

const group = "rbac.authorization.k8s.io";
const meta = { name: "crew", namespace: "default", uid: "u" };
const describeLines = async (
  type: string,
  object: object,
  listItemByResource: Readonly<Record<string, object>> = {},
) => {
  const respond: Responder = ({ path }) => {
    const lastPathSegment = path.replace(/\?.*$/, "").split("/").at(-1) ?? "";
    if (lastPathSegment === "crew") return { metadata: meta, status: {}, ...object };
    const listItem = listItemByResource[lastPathSegment];
    return { items: listItem === undefined ? [] : [listItem] };
  };
  return (await wherry(["describe", `${type}/crew`], { respond })).out.trim().split("\n");
};

test("describes a role with one row per resource, and a binding with its subjects", async () => {
  const rules = [
    { apiGroups: ["apps"], resources: ["deployments/scale"], verbs: ["get"] },
    { apiGroups: [""], resources: ["pods"], resourceNames: ["web"], verbs: ["get", "list"] },
    { nonResourceURLs: ["/healthz"], verbs: ["get"] },
  ];
  expect(
    (await describeLines(`clusterroles.${group}`, { rules })).slice(-5).map((line) => line.trim().split(/ {2,}/)),
  ).toEqual([
    ["Resources", "Non-Resource URLs", "Resource Names", "Verbs"],
    ["---------", "-----------------", "--------------", "-----"],
    ["pods", "[]", "[web]", "[get list]"],
    ["[/healthz]", "[]", "[get]"],
    ["deployments.apps/scale", "[]", "[]", "[get]"],
  ]);
  const subjects = [{ kind: "User", name: "joe" }];
  expect(
    (await describeLines(`rolebindings.${group}`, { roleRef: { kind: "Role", name: "mate" }, subjects })).slice(3),
  ).toEqual([
    "Role:",
    "  Kind:  Role",
    "  Name:  mate",
    "Subjects:",
    "  Kind  Name  Namespace",
    "  ----  ----  ---------",
    "  User  joe",
  ]);
});

test("describes a namespace with its quotas and limit ranges", async () => {
  const quota = { metadata: { name: "few" }, status: { hard: { pods: "4", cpu: "2" }, used: { pods: "3", cpu: "1" } } };
  const limits = { metadata: { name: "small" }, spec: { limits: [{ type: "Pod", max: { cpu: "1" } }] } };
  const lines = await describeLines("ns", {}, { resourcequotas: quota, limitranges: limits });
  expect(lines.slice(lines.indexOf("Resource Quotas"))).toEqual([
    "Resource Quotas",
    "  Name:     few",
    "  Resource  Used  Hard",
    "  --------  ---   ---",
    "  cpu       1     2",
    "  pods      3     4",
    "",
    "Resource Limits",
    " Type  Resource  Min  Max  Default Request  Default Limit  Max Limit/Request Ratio",
    " ----  --------  ---  ---  ---------------  -------------  -----------------------",
    " Pod   cpu       -    1    -                -              -",
  ]);
  expect((await describeLines("ns", {})).slice(-3)).toEqual(["No resource quota.", "", "No LimitRange resource."]);
});
