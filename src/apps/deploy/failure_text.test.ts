import { expect, test } from "bun:test";
import { admissionForbidden } from "../../api/admission/admission.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { failureTexts } from "./failure_text.ts";

test.each([
  [ingressKind, "it is taken"],
  [secretKind, "Secret web: it is taken"],
])("a refusal gives its reason without the API's preamble (%#)", (kind, text) => {
  const error = admissionForbidden({ kind, name: "web", object: undefined }, "it is taken");
  expect(failureTexts({ kind, namespace: "shop", name: "web" }, error)).toEqual([text]);
});
