/** The flags `--node-label` and `--node-taint`. */
import { z } from "zod";
import { isRestrictedLabel } from "../../kinds/core/node_labels.ts";
import { labelValueProblems, qualifiedNameProblems } from "../../kinds/machinery/names.ts";
import type { NodeSettings } from "../../node/node_settings.ts";
import { type DeclaredTaint, isSystemTaint } from "../../wherry_api/node/declared_taints.ts";
import { ConfigError, type Setting, stringList } from "./settings.ts";

export const labelFlags: readonly Setting[] = [
  { name: "node-label", value: "LABELS", help: "Labels of this node, such as disk=ssd; applied at every start" },
  {
    name: "node-taint",
    value: "TAINTS",
    help: "Taints of this node, such as dedicated=db:NoSchedule; applied at every start",
  },
];

export const labelFlagSchemas = { "node-label": stringList.default([]), "node-taint": stringList.default([]) };

const Effect = z.enum(["NoSchedule", "PreferNoSchedule", "NoExecute"]);
const builtInLabel = /^(beta\.)?kubernetes\.io\/(arch|os|hostname)$/;

interface FlagValues {
  readonly "node-label": readonly string[];
  readonly "node-taint": readonly string[];
  readonly agent: boolean;
}

/** Parses the node's labels and taints. Throws ConfigError if they are invalid. */
export function labelSettingsOf(values: FlagValues): Pick<NodeSettings, "labels" | "taints"> {
  const taints = values["node-taint"].map(taintOf);
  const duplicate = taints.find(
    (taint, index) =>
      taints.findIndex((earlier) => earlier.key === taint.key && earlier.effect === taint.effect) < index,
  );
  if (duplicate !== undefined)
    throw new ConfigError(
      `node-taint has the key "${duplicate.key}" twice with the effect ${duplicate.effect}: remove one`,
    );
  return { labels: Object.fromEntries(values["node-label"].map((text) => labelOf(text, values.agent))), taints };
}

function keyOrValueProblem(key: string, value: string): string | undefined {
  return [...qualifiedNameProblems(key), ...labelValueProblems(value)][0];
}

function labelOf(text: string, isAgent: boolean): [key: string, value: string] {
  const configError = (why: string) => new ConfigError(`node-label "${text}": ${why}`);
  const [, key, value = ""] = /^([^=]*)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw configError("must be KEY=VALUE, such as disk=ssd");
  const problem = keyOrValueProblem(key, value);
  if (problem !== undefined) throw configError(problem);
  if (builtInLabel.test(key)) throw configError("Wherry sets this label itself; choose another key");
  if (isAgent && isRestrictedLabel(key))
    throw configError(`an agent cannot set this label on itself; an administrator can: wherry label node NAME ${text}`);
  return [key, value];
}

function taintOf(text: string): DeclaredTaint {
  const configError = (why: string) => new ConfigError(`node-taint "${text}": ${why}`);
  const [, key = "", value = "", effectText] = /^([^=:]*)(?:=([^:]*))?:(.*)$/s.exec(text) ?? [];
  const effect = Effect.safeParse(effectText).data;
  if (effect === undefined)
    throw configError(`must be KEY=VALUE:EFFECT or KEY:EFFECT, where EFFECT is one of ${Effect.options.join(", ")}`);
  const problem = keyOrValueProblem(key, value);
  if (problem !== undefined) throw configError(problem);
  if (isSystemTaint(key)) throw configError("controllers manage the taints of node.kubernetes.io; choose another key");
  return { key, ...(value === "" ? {} : { value }), effect };
}
