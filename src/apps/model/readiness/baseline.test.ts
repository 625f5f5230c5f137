import { expect, test } from "bun:test";
import type { DomainCheck } from "../../../wherry_api/networking/checks.ts";
import { compareDomain } from "./baseline.ts";

const check = (host: string, name: string, status: number, path = "/"): DomainCheck => ({
  host,
  path,
  status,
  isChosenPath: path !== "/",
  result: "answered",
  reason: "",
  route: { kind: "Ingress", namespace: "shop", name, createdAt: "" },
  service: { namespace: "shop", name },
});

test.each([
  ["a moved domain", check("new", "web", 404), check("api", "api", 200), "worse"],
  ["an added domain", check("new", "web", 404), check("web", "web", 200), "passes"],
  ["a moved domain that never had a page", check("new", "api", 404), check("web", "web", 200), "passes"],
  [
    "a chosen path that another service has",
    check("web", "web", 404, "/up"),
    check("api", "api", 200, "/up"),
    "passes",
  ],
  ["a chosen path that no service has", check("web", "web", 404, "/up"), check("api", "api", 404, "/up"), "worse"],
] as const)("404 at %s is judged with the app's other domains", (_, one, other, verdict) => {
  const baseline = {
    domains: { "web/": "success", "api/": "other" },
    services: { web: "success", api: "other" },
    ports: {},
  } as const;
  expect(compareDomain(baseline, one, [one, other]).verdict).toBe(verdict);
});

test.each([
  [401, false, "passes"],
  [302, false, "passes"],
  [401, true, "worse"],
  [302, true, "worse"],
  [429, true, "passes"],
])("%d after 200 is judged by whether the update only follows tags (%p)", (status, forbidsLogin, verdict) => {
  const domains = { "web/": "success" } as const;
  const baseline = { domains, backends: { api: domains }, ports: {}, forbidsLogin };
  expect<string>(compareDomain(baseline, check("web", "web", status)).verdict).toBe(verdict);
  expect<string>(compareDomain(baseline, { ...check("web", "api", status), isIndirect: true }).verdict).toBe(verdict);
});

test.each<[Partial<DomainCheck>, boolean]>([
  [{ status: 404 }, true],
  [{ status: 403 }, true],
  [{ status: 500, result: "serverError" }, false],
  [{ status: 503, result: "serverError" }, false],
  [{ status: 0, result: "unreachable" }, false],
])("--no-probe is advised only for an answer that may be intended: %j", (fields, isAdvised) => {
  const domains = { "web/": "success" } as const;
  const baseline = { domains, backends: { web: domains }, ports: {} };
  for (const isIndirect of [false, true]) {
    const comparison = compareDomain(baseline, { ...check("web", "web", 0), ...fields, isIndirect });
    expect([comparison.verdict, JSON.stringify(comparison).includes("--no-probe")]).toEqual(["worse", isAdvised]);
  }
});
