import { expect, test } from "bun:test";
import type { HealthState } from "../../../health/diagnosis/diagnosis.ts";
import type { DomainCheck } from "../../../wherry_api/networking/checks.ts";
import type { App } from "./apps.ts";
import { imageLabel, siteOf } from "./site.ts";

const service = (name: string, state: HealthState, ...urls: string[]) =>
  ({
    namespace: "shop",
    kind: "Deployment",
    status: { state },
    services: [{ metadata: { name } }],
    ingresses: [],
    addresses: [...urls.map((url) => ({ text: url, url })), { text: `${name}:80`, isInternal: true }],
  }) as unknown as App;
const check = (result: DomainCheck["result"], namespace = "shop") =>
  ({ host: "shop.example.com", service: { namespace, name: "web" }, result }) as DomainCheck;
const apps = [service("web", "healthy", "https://shop.example.com"), service("worker", "down")];

test.each([
  [check("answered"), "down", "ok"],
  [check("serverError"), "down", "error"],
  [check("unreachable"), "down", "none"],
  [check("notChecked"), "down", undefined],
  [check("answered", "other"), "down", undefined],
] as const)("with a worker that is down, the check %j makes the app %s", (one, state, answer) => {
  expect(siteOf(apps, [one], true)).toMatchObject({ state, addresses: [{ answer }] });
});

test("an app is running only after every check has finished", () => {
  expect([false, true].map((isKnown) => siteOf(apps.slice(0, 1), [], isKnown).state)).toEqual(["checking", "running"]);
});

test("an image's registry, digest and generated tag are left out", () => {
  const images = [`example.com/team/shop:1.2@sha256:${"a".repeat(64)}`, `wherry.invalid/shop/web:${"0f".repeat(16)}`];
  expect(images.map(imageLabel)).toEqual(["shop:1.2", undefined]);
});
