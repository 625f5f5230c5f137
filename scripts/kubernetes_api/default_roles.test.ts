/** Compares Wherry's default roles and bindings with those of the pinned Kubernetes release. */
import { describe, expect, test } from "bun:test";
import { parse } from "yaml";
import { z } from "zod";
import {
  defaultClusterRoleBindings,
  defaultClusterRoles,
  defaultRoleBindings,
  defaultRoles,
} from "../../src/api/rbac/default_roles.ts";
import { findGo, openModule } from "./go.ts";
import { pinnedRelease } from "./published.ts";

const Strings = z.array(z.string()).optional();
const Rule = z.object({
  verbs: Strings,
  apiGroups: Strings,
  resources: Strings,
  resourceNames: Strings,
  nonResourceURLs: Strings,
});
const Reference = z.object({ kind: z.string(), namespace: z.string().default(""), name: z.string() });
const RbacObject = z.object({
  metadata: z.object({ namespace: z.string().default(""), name: z.string() }),
  rules: z.array(Rule).nullish(),
  roleRef: Reference.optional(),
  subjects: z.array(Reference).nullish(),
});

/** One line for each verb and target, so that it does not matter how the rules are grouped. */
function grantsOf(rule: z.infer<typeof Rule>): string[] {
  const { verbs = [], apiGroups = [], resources = [], resourceNames = [""], nonResourceURLs = [] } = rule;
  const objects = resources.flatMap((resource) => resourceNames.map((name) => `${resource} ${name}`));
  const targets = [...nonResourceURLs, ...apiGroups.flatMap((group) => objects.map((object) => `${group}/${object}`))];
  return verbs.flatMap((verb) => targets.map((target) => `${verb} ${target}`));
}

function linesOf(objects: unknown): Set<string> {
  return new Set(
    z
      .array(RbacObject)
      .parse(objects)
      .filter(({ metadata }) => !metadata.name.startsWith("wherry:"))
      .flatMap(({ metadata, rules, roleRef, subjects }) => {
        const references = [...(roleRef === undefined ? [] : [roleRef]), ...(subjects ?? [])];
        return [
          "exists",
          ...(rules ?? []).flatMap(grantsOf),
          ...references.map(({ kind, namespace, name }) => `${kind} ${namespace}/${name}`),
        ].map((line) => `${metadata.namespace}/${metadata.name}: ${line}`);
      }),
  );
}

describe.skipIf(findGo() === undefined)("the pinned Kubernetes release (needs Go)", () => {
  const cases = [
    ["ClusterRoles", ["cluster-roles", "controller-roles"], defaultClusterRoles],
    ["ClusterRoleBindings", ["cluster-role-bindings", "controller-role-bindings"], defaultClusterRoleBindings],
    ["Roles", ["namespace-roles"], defaultRoles],
    ["RoleBindings", ["namespace-role-bindings"], defaultRoleBindings],
  ] as const;

  for (const [kind, files, defaults] of cases)
    test(`has the same default ${kind}`, () => {
      const { read } = openModule("k8s.io/kubernetes", pinnedRelease.replace(/^v0/, "v1"));
      const directory = "plugin/pkg/auth/authorizer/rbac/bootstrappolicy/testdata";
      const List = z.object({ items: z.array(z.unknown()) });
      const theirs = linesOf(files.flatMap((file) => List.parse(parse(read(`${directory}/${file}.yaml`))).items));
      const ours = linesOf(defaults());
      const differences = { missing: [...theirs.difference(ours)], extra: [...ours.difference(theirs)] };
      expect(differences).toEqual({ missing: [], extra: [] });
    }, 300_000);
});
