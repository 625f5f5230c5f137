import { expect, test } from "bun:test";
import { createProblems, stored } from "../../machinery/validation.test_support.ts";
import { podKind } from "../pod.ts";

const key = (name: string) => `container.apparmor.security.beta.kubernetes.io/${name}`;
const pod = (annotations: Record<string, string>, profile?: object) => ({
  metadata: { name: "guard", annotations },
  spec: {
    containers: [{ name: "a", image: "x", ...(profile ? { securityContext: { appArmorProfile: profile } } : {}) }],
  },
});

test("an AppArmor annotation is copied to the container's appArmorProfile field", () => {
  const fieldOf = (value: string) =>
    stored(podKind, pod({ [key("a")]: value })).spec?.containers[0]?.securityContext?.appArmorProfile;
  expect(fieldOf("localhost/harbour")).toEqual({ type: "Localhost", localhostProfile: "harbour" });
  expect(fieldOf("runtime/default")).toEqual({ type: "RuntimeDefault" });
  expect(fieldOf("unconfined")).toEqual({ type: "Unconfined" });
});

test("an invalid or conflicting AppArmor annotation is rejected", () => {
  expect(createProblems(podKind, pod({ [key("a")]: "bogus" }))).toEqual([
    `metadata.annotations[${key("a")}]: Invalid value: "bogus": invalid AppArmor profile name: "bogus"`,
  ]);
  expect(createProblems(podKind, pod({ [key("b")]: "unconfined" }))).toEqual([
    `metadata.annotations[${key("b")}]: Invalid value: "b": container not found`,
  ]);
  expect(createProblems(podKind, pod({ [key("a")]: "runtime/default" }, { type: "Unconfined" }))).toEqual([
    "spec.containers[0].securityContext.appArmorProfile.type: Forbidden: apparmor type in annotation and field must match",
  ]);
});
