import { expect, test } from "bun:test";
import type { RelayState } from "../../relay_state.ts";
import type { Wire } from "../http/transport/wire.ts";
import { ControlLink, type ControlLinkOwner } from "./control_link.ts";

test("a link that times out before its welcome does not say that the relay has closed it", () => {
  const problems: string[] = [];
  const owner: Pick<ControlLinkOwner, "closed"> = { closed: (problem) => void problems.push(problem) };
  // Safe casts: a link that receives nothing only closes its wire, and tells its owner.
  const link = new ControlLink({ close() {} } as Wire, {} as RelayState, owner as ControlLinkOwner);
  for (let ticks = 0; ticks < 20; ticks++) link.tick();
  expect(problems).toEqual(["the link was interrupted"]);
});
