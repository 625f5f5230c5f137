import { expect, test } from "bun:test";
import { problemsOnCreate, storedObject } from "../../machinery/validation.test_support.ts";
import { podKind } from "../pod.ts";

const annotationKey = (name: string) => `container.apparmor.security.beta.kubernetes.io/${name}`;
const pod = (annotations: Record<string, string>, profile?: object) => ({
  metadata: { name: "guard", annotations },
  spec: {
    containers: [{ name: "a", image: "x", ...(profile ? { securityContext: { appArmorProfile: profile } } : {}) }],
  },
});

test("an AppArmor annotation is copied to the container's appArmorProfile field", () => {
  const profileForAnnotation = (value: string) =>
    storedObject(podKind, pod({ [annotationKey("a")]: value })).spec?.containers[0]?.securityContext?.appArmorProfile;
  expect(profileForAnnotation("localhost/harbour")).toEqual({ type: "Localhost", localhostProfile: "harbour" });
  expect(profileForAnnotation("runtime/default")).toEqual({ type: "RuntimeDefault" });
  expect(profileForAnnotation("unconfined")).toEqual({ type: "Unconfined" });
});

test("an invalid or conflicting AppArmor annotation is rejected", () => {
  expect(problemsOnCreate(podKind, pod({ [annotationKey("a")]: "bogus" }))).toEqual([
    `metadata.annotations[${annotationKey("a")}]: Invalid value: "bogus": invalid AppArmor profile name: "bogus"`,
  ]);
  expect(problemsOnCreate(podKind, pod({ [annotationKey("b")]: "unconfined" }))).toEqual([
    `metadata.annotations[${annotationKey("b")}]: Invalid value: "b": container not found`,
  ]);
  expect(problemsOnCreate(podKind, pod({ [annotationKey("a")]: "runtime/default" }, { type: "Unconfined" }))).toEqual([
    "spec.containers[0].securityContext.appArmorProfile.type: Forbidden: apparmor type in annotation and field must match",
  ]);
});
