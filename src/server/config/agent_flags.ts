/** The flag `--agent`, and the settings that do not apply to an agent. */
import { z } from "zod";
import { ConfigError, type ServerCommand, type Setting } from "./settings.ts";

export const agentSetting: Setting = {
  name: "agent",
  value: "",
  help: "Run a worker node, which has no store, no vote and none of the cluster's keys; needs --server and --token at its first start",
};

export const agentFlagSchema = z
  .union([z.boolean(), z.enum(["true", "false"]).transform((text) => text === "true")], {
    error: "must be true or false",
  })
  .default(false);

const serverOnlyGroupTitles = [
  "Listeners",
  "Datastore",
  "ACME certificates",
  "Authentication",
  "Node failure",
  "Audit log",
];
/** The settings of those groups that apply to agents too. */
const everyNodeSettings = ["bind-address", "kubelet-port", "proxy-health-port", "watchdog-device"];
const serverOnlySettings = [
  "write-kubeconfig",
  "write-kubeconfig-mode",
  "recover",
  "built-in-backups",
  "load-balancer-pool",
  "history-maxage",
  "history-maxsize",
];
const clusterWideSettings = [
  "cluster-cidr",
  "service-cidr",
  "service-node-port-range",
  "cluster-dns",
  "cluster-domain",
];

/** Throws ConfigError if a setting was given that an agent would ignore. */
export function checkAgentSettings(
  { groups }: ServerCommand,
  givenSettingNames: readonly string[],
  disabledComponents: readonly string[],
  sourceOf: (name: string) => string,
): void {
  const settingError = (settingDescription: string, why: string) =>
    new ConfigError(`${settingDescription} cannot be used with ${sourceOf("agent")}: ${why}`);
  const serverGroupSettings = groups
    .filter(({ title }) => serverOnlyGroupTitles.includes(title))
    .flatMap(({ settings }) => settings)
    .filter(({ name }) => !everyNodeSettings.includes(name));
  for (const name of givenSettingNames) {
    if (clusterWideSettings.includes(name))
      throw settingError(sourceOf(name), "an agent gets this setting from the servers");
    if (
      serverOnlySettings.includes(name) ||
      name.startsWith("restore") ||
      serverGroupSettings.some((setting) => setting.name === name)
    )
      throw settingError(sourceOf(name), "it applies only to servers");
  }
  for (const component of disabledComponents) {
    if (component === "kubelet") throw settingError(`${sourceOf("disable")} kubelet`, "an agent exists to run pods");
    if (component === "scheduler" || component === "controllers")
      throw settingError(`${sourceOf("disable")} ${component}`, "it runs only on servers");
  }
}
