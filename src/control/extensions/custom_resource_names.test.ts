import { expect, test } from "bun:test";
import type { CustomResourceDefinition } from "../../kinds/apiextensions/definition_messages.ts";
import type { Observed } from "../../kinds/kind.ts";
import { decideAcceptedNames } from "./custom_resource_names.ts";

type Definition = Observed<CustomResourceDefinition>;

function definition(
  plural: string,
  names: Partial<Definition["spec"]["names"]>,
  overrides: Partial<Definition> = {},
): Definition {
  const kind = names.kind ?? "Boat";
  const spec = { group: "example.com", scope: "Namespaced", versions: [], names: { plural, kind, ...names } };
  const identity = { uid: plural, resourceVersion: "1", creationTimestamp: "2026-01-02T03:04:05Z" };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.example.com`, ...identity },
    status: {},
    spec,
    ...overrides,
  };
}

const withAcceptedNames = (crd: Definition): Definition => ({
  ...crd,
  status: { ...crd.status, acceptedNames: crd.spec.names },
});
const conditionsOf = (crd: Definition, others: readonly Definition[] = []) =>
  decideAcceptedNames(crd, [crd, ...others], []).conditions.map(
    ({ type, status, reason }) => `${type}=${status} ${reason}`,
  );

test("unused names are accepted, and the CRD is established", () => {
  expect(conditionsOf(definition("boats", { shortNames: ["bt"] }))).toEqual([
    "NamesAccepted=True NoConflicts",
    "Established=True InitialNamesAccepted",
  ]);
});

test("a short name conflict keeps a new CRD from being established, but an established CRD stays established", () => {
  const boats = withAcceptedNames(definition("boats", { shortNames: ["bt"] }));
  const bots = definition("bots", { kind: "Bot", shortNames: ["bt"] });
  expect(conditionsOf(bots, [boats])).toEqual([
    "NamesAccepted=False ShortNamesConflict",
    "Established=False NotAccepted",
  ]);
  const conditions = [{ type: "Established", status: "True" }];
  const established = { ...bots, status: { conditions, acceptedNames: { plural: "bots", kind: "Bot" } } };
  expect(conditionsOf(established, [boats])).toEqual(["NamesAccepted=False ShortNamesConflict"]);
  expect(decideAcceptedNames(established, [boats], []).acceptedNames).toEqual({ plural: "bots", kind: "Bot" });
});

test("a CRD in a Kubernetes group gets the API approval condition", () => {
  const boats = definition("boats", {});
  const annotations = { "api-approved.kubernetes.io": "https://github.com/kubernetes/kubernetes/pull/1" };
  const inKubernetesGroup = { ...boats, spec: { ...boats.spec, group: "boats.k8s.io" } };
  expect(conditionsOf(inKubernetesGroup)).toContain("KubernetesAPIApprovalPolicyConformant=False MissingAnnotation");
  expect(conditionsOf({ ...inKubernetesGroup, metadata: { ...inKubernetesGroup.metadata, annotations } })).toContain(
    "KubernetesAPIApprovalPolicyConformant=True ApprovedAnnotation",
  );
});
