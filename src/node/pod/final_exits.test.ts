import { expect, test } from "bun:test";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeSettingsAnnotation } from "../../wherry_api/deploy/compose_settings.ts";
import type { PodObservation } from "./actions.ts";
import { FinalExits } from "./final_exits.ts";

const annotations = { [composeSettingsAnnotation]: '{"containers":{"seed":{"staysExited":"on-success"}}}' };
const pod = { metadata: { annotations }, status: {} } as unknown as Observed<Pod>;

function staysExited(exits: FinalExits, exitCode: number, sandboxState: "running" | "exited"): boolean {
  const containers = [{ id: "c", sandboxId: "s", name: "seed", state: "exited", exitCode }];
  const observed = { sandboxes: [{ id: "s", state: sandboxState }], containers } as unknown as PodObservation;
  return exits.mark(pod, observed).containers[0]?.isFinalExit === true;
}

test("a Compose service that exits with 0 is not restarted, even after its sandbox stops", () => {
  const exits = new FinalExits();
  expect([staysExited(exits, 0, "running"), staysExited(exits, 0, "exited")]).toEqual([true, true]);
});

test("a Compose service is restarted after a failure or a Docker shutdown", () => {
  expect([staysExited(new FinalExits(), 1, "running"), staysExited(new FinalExits(), 0, "exited")]).toEqual([
    false,
    false,
  ]);
});
