import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { allKinds } from "./all.ts";
import type { AnyKind, KubeObject, Observed } from "./kind.ts";
import { arbitraryValueOf } from "./machinery/arbitrary.test_support.ts";
import { checkObject } from "./machinery/check.ts";
import { validateMetadata } from "./meta/metadata_validation.ts";

const identity = { uid: "u", resourceVersion: "1", creationTimestamp: "2026-11-23T21:44:00Z" };
const nowMs = Date.parse("2026-11-23T22:00:00Z");

/**
 * Runs all of the kind's hooks (defaulting, validation, table columns and so on) on the object. No hook may throw,
 * whatever the object contains.
 */
function runAllHooks(kind: AnyKind, body: unknown): void {
  const { object } = checkObject(kind, body);
  const draft: KubeObject = structuredClone(object);
  draft.metadata = { name: "web", ...draft.metadata, ...identity };
  const { metadata } = draft;
  kind.defaults?.(draft);
  const defaultedTwice = structuredClone(draft);
  kind.defaults?.(defaultedTwice);
  expect(defaultedTwice).toEqual(draft);

  kind.prepareForCreate?.(draft);
  expect(draft.metadata).toBe(metadata);
  validateMetadata(kind, draft.metadata);
  kind.validate?.(draft, { nowMs });
  kind.warnings?.(draft);
  // Hooks expect stored objects (`Observed`) to have a spec and a status, as the API server guarantees.
  const observed = { spec: {}, status: {}, ...draft } as Observed<KubeObject>;
  for (const column of kind.columns)
    expect(["string", "number", "boolean"]).toContain(typeof column.cell(observed, nowMs));
  for (const get of Object.values(kind.selectableFields ?? {})) expect(typeof get(observed)).toBe("string");
  expect(kind.gracePeriodSeconds?.(observed) ?? 0).toBeGreaterThanOrEqual(0);

  const { metadata: originalMetadata } = defaultedTwice;
  kind.prepareForUpdate?.(defaultedTwice, observed);
  expect(defaultedTwice.metadata).toBe(originalMetadata);
  kind.validate?.(defaultedTwice, { old: observed, nowMs });
  kind.validateStatus?.(defaultedTwice, { old: observed, nowMs });
  for (const other of allKinds) {
    if (kind.versions === undefined || other.versions !== kind.versions) continue;
    const converted = kind.versions.convert([draft], other.apiVersion);
    // Built-in kinds convert synchronously.
    expect(checkObject(other, Array.isArray(converted) ? converted[0] : undefined).problems).toEqual([]);
  }
  // The object must still pass the type check after defaulting.
  expect(checkObject(kind, draft).problems).toEqual([]);
}

describe("no hook throws for any object that passes the type check:", () => {
  for (const kind of allKinds)
    test(kind.kind, () => {
      fc.assert(
        fc.property(arbitraryValueOf(kind.schema, 7), (body) => {
          if (typeof body !== "object" || body === null) return;
          runAllHooks(kind, { ...body, apiVersion: kind.apiVersion, kind: kind.kind });
        }),
        { numRuns: 100 },
      );
    });
});
