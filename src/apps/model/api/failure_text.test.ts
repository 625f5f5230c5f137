import { expect, test } from "bun:test";
import { admissionForbidden } from "../../../api/admission/admission.ts";
import { ConnectionFailed } from "../../../client/rest/errors.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { LockExpiredError } from "../../apply/workloads/lock.ts";
import { ComposeError } from "../../compose/syntax/compose_error.ts";
import { DeployError, HazardError } from "./context.ts";
import { failureCodeOf, failureTexts } from "./failure_text.ts";
import { ApplyFailed } from "./objects.ts";

test.each([
  [ingressKind, "it is taken"],
  [secretKind, "Secret web: it is taken"],
])("a refusal gives its reason without the API's preamble (%#)", (kind, text) => {
  const error = admissionForbidden({ kind, name: "web", object: undefined }, "it is taken");
  expect(failureTexts({ kind, namespace: "shop", name: "web" }, error)).toEqual([text]);
});

test.each([
  [new DeployError("x"), "Invalid"],
  [new HazardError("x", []), "Hazard"],
  [new ComposeError("x"), "Invalid"],
  [new ApplyFailed("patching", new StatusError(403, "Forbidden", "x")), "Forbidden"],
  [new ConnectionFailed("x"), "Unreachable"],
  [new LockExpiredError("x"), "Replaced"],
  [new Error("x"), "ApplyFailed"],
])("the code of %p is %s", (error, code) => expect<string>(failureCodeOf(error)).toBe(code));
