import type { PortCheck } from "../../../wherry_api/networking/checks.ts";
import { wherryCommand } from "../command_text.ts";
import type { Remedy } from "../diagnosis.ts";

/** For a port that was open since the container started, and is therefore the right one. */
export const stoppedListeningRemedy = ({ namespace, pod }: PortCheck): Remedy => ({
  text: "It has stopped listening. Restart it, or read its log",
  command: wherryCommand(["logs", `pod/${pod}`], namespace),
});
