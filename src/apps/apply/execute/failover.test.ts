import { expect, test } from "bun:test";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { DeployContext, DeployEvent } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import { finishFailover } from "./failover.ts";

test.each([undefined, { conversions: [], laterConversions: [], isTurnedOn: true, turnsSyncWritesOn: false }])(
  "an applied deploy does not fail, or say that failover is on, if its claims cannot be listed (plan: %j)",
  async (plan) => {
    const events: DeployEvent[] = [];
    const json = () => Promise.reject(new StatusError(503, "ServiceUnavailable", "no leader"));
    // Safe casts: nothing else is used before the claims are listed.
    const context = { api: { json }, report: (event: DeployEvent) => events.push(event) } as unknown as DeployContext;
    const bundle = { namespace: "shop", project: "shop" } as Bundle;
    expect(await finishFailover(context, bundle, plan, [])).toBe(true);
    expect(events).toMatchObject([{ type: "note", text: expect.stringMatching(/^cannot check .*no leader/) }]);
  },
);
