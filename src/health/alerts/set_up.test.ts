import { expect, test } from "bun:test";
import { checkAlertChanges } from "./set_up.ts";

test.each([
  ["ntfy", { ntfy: ["nonsense"] }],
  ["webhook", { ntfy: ["https://ntfy.example/topic"], webhook: ["nonsense"] }],
  ["heartbeat", { heartbeat: "nonsense" }],
])("an invalid %s is the field of the error's cause", (field, changes) => {
  const causes = [{ field, message: expect.stringMatching(/^must /) }];
  expect(() => checkAlertChanges(changes)).toThrow(expect.objectContaining({ causes }));
});
