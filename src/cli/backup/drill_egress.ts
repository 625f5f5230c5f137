import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { egressProblem } from "../../wherry_api/storage/fork_egress.ts";

export const drillEgressOption = (description: string) =>
  new Option("--allow-egress <destination>", description).argParser((text, earlier: string[] = []) => {
    const destinations = [...earlier, ...text.split(",").filter((one) => one !== "")];
    const problem = egressProblem(destinations);
    if (problem !== undefined) throw new InvalidArgumentError(problem);
    return destinations;
  });
