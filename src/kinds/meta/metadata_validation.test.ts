import { describe, expect, test } from "bun:test";
import { nodeKind } from "../core/node.ts";
import { podKind } from "../core/pod.ts";
import { serviceKind } from "../core/service.ts";
import type { ObjectMeta } from "./meta.ts";
import { metadataWarnings, validateMetadata, validateMetadataUpdate } from "./metadata_validation.ts";
import type { FieldError } from "./status_error.ts";

const formatErrors = (errors: readonly FieldError[]) => errors.map(({ field, message }) => `${field}: ${message}`);
const validMetadata: ObjectMeta = { name: "web", namespace: "default" };

describe("metadata of a new object", () => {
  test("requires a name, and a namespace if the kind is namespaced", () => {
    expect(formatErrors(validateMetadata(podKind, validMetadata))).toEqual([]);
    expect(formatErrors(validateMetadata(podKind, {}))).toEqual([
      "metadata.name: Required value: name or generateName is required",
      "metadata.namespace: Required value",
    ]);
    expect(formatErrors(validateMetadata(nodeKind, validMetadata))).toEqual([
      "metadata.namespace: Forbidden: not allowed on this type",
    ]);
  });

  test("follows the kind's own rule for names", () => {
    expect(validateMetadata(podKind, { ...validMetadata, name: "1.2" })).toEqual([]);
    expect(formatErrors(validateMetadata(serviceKind, { ...validMetadata, name: "1.2" }))[0]).toStartWith(
      'metadata.name: Invalid value: "1.2": must not contain dots',
    );
    expect(validateMetadata(podKind, { ...validMetadata, generateName: "web-" })).toEqual([]);
    expect(formatErrors(validateMetadata(podKind, { ...validMetadata, generateName: "Web-" }))[0]).toStartWith(
      'metadata.generateName: Invalid value: "Web-"',
    );
  });

  const invalidCases: [string, ObjectMeta, string][] = [
    [
      "an invalid label key",
      { labels: { "a b": "c" } },
      'metadata.labels: Invalid value: "a b": name part must consist of',
    ],
    [
      "an invalid label value",
      { labels: { a: "b c" } },
      'metadata.labels: Invalid value: "b c": a valid label must be',
    ],
    ["an invalid annotation key", { annotations: { "-": "x" } }, 'metadata.annotations: Invalid value: "-"'],
    [
      "annotations over the size limit",
      { annotations: { a: "x".repeat(262_144) } },
      "metadata.annotations: Too long: may not be more than 262144 bytes",
    ],
    ["an invalid finalizer", { finalizers: ["a b"] }, 'metadata.finalizers: Invalid value: "a b"'],
    [
      "finalizers that contradict each other",
      { finalizers: ["orphan", "foregroundDeletion"] },
      'metadata.finalizers: Invalid value: ["orphan","foregroundDeletion"]: finalizer orphan and foregroundDeletion cannot be both set',
    ],
    [
      "an owner without a version",
      { ownerReferences: [{ apiVersion: "", kind: "ReplicaSet", name: "web", uid: "u" }] },
      'metadata.ownerReferences.apiVersion: Invalid value: "": version must not be empty',
    ],
    [
      "an owner without a uid",
      { ownerReferences: [{ apiVersion: "apps/v1", kind: "ReplicaSet", name: "web", uid: "" }] },
      'metadata.ownerReferences.uid: Invalid value: "": must not be empty',
    ],
    [
      "a field manager with control characters",
      { managedFields: [{ operation: "Apply", manager: "a\u0000" }] },
      'metadata.managedFields[0].manager: Invalid value: "a\\u0000"',
    ],
  ];
  for (const [description, overrides, expectedPrefix] of invalidCases)
    test(`is rejected for ${description}`, () =>
      expect(formatErrors(validateMetadata(podKind, { ...validMetadata, ...overrides }))[0]).toStartWith(
        expectedPrefix,
      ));

  test("may have annotation keys with upper-case letters", () =>
    expect(validateMetadata(podKind, { ...validMetadata, annotations: { "Example.com/Key": "x" } })).toEqual([]));

  test("may have only one controller", () => {
    const owner = (name: string) => ({ apiVersion: "apps/v1", kind: "ReplicaSet", name, uid: name, controller: true });
    expect(validateMetadata(podKind, { ...validMetadata, ownerReferences: [owner("a")] })).toEqual([]);
    expect(
      formatErrors(validateMetadata(podKind, { ...validMetadata, ownerReferences: [owner("a"), owner("b")] }))[0],
    ).toContain(
      'Only one reference can have Controller set to true. Found "true" in references for ReplicaSet/a and ReplicaSet/b',
    );
  });
});

describe("metadata of a changed object", () => {
  const old: ObjectMeta = {
    ...validMetadata,
    uid: "u",
    resourceVersion: "7",
    creationTimestamp: "2026-11-23T21:44:00Z",
  };

  test("may change labels, annotations and finalizers", () =>
    expect(validateMetadataUpdate({ ...old, labels: { a: "b" }, finalizers: ["a/b"] }, old)).toEqual([]));

  for (const field of ["name", "namespace", "uid", "creationTimestamp"] as const)
    test(`may not change ${field}`, () =>
      expect(formatErrors(validateMetadataUpdate({ ...old, [field]: "other" }, old))).toEqual([
        `metadata.${field}: Invalid value: "other": field is immutable`,
      ]));

  test("requires a resourceVersion", () =>
    expect(formatErrors(validateMetadataUpdate({ ...old, resourceVersion: undefined }, old))).toEqual([
      'metadata.resourceVersion: Invalid value: "": must be specified for an update',
    ]));

  test("may not gain finalizers once the object is being deleted", () => {
    const terminating = { ...old, deletionTimestamp: "2026-11-23T21:44:00Z", finalizers: ["a/b"] };
    expect(validateMetadataUpdate({ ...terminating, finalizers: [] }, terminating)).toEqual([]);
    expect(formatErrors(validateMetadataUpdate({ ...terminating, finalizers: ["a/b", "a/c"] }, terminating))).toEqual([
      'metadata.finalizers: Forbidden: no new finalizers can be added if the object is being deleted, found new finalizers []string{"a/c"}',
    ]);
  });
});

test("a finalizer without a domain produces a warning", () => {
  expect(metadataWarnings({ finalizers: ["a/b", "orphan"] })).toEqual([]);
  expect(metadataWarnings({ finalizers: ["mine"] })[0]).toStartWith(
    'metadata.finalizers: "mine": prefer a domain-qualified',
  );
});
