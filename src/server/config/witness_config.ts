/** The settings of `wherry witness`. */
import { z } from "zod";
import {
  absolutePathSchema,
  ConfigError,
  configSetting,
  dnsNameSchema,
  ipv4,
  logSettings,
  NoAddressYet,
  readSettings,
  type ServerCommand,
  type SettingSources,
  serverSetting,
  sharedSettingSchemas,
  toNodeName,
} from "./settings.ts";
import { disableUpgradeSetting, upgradeFlagShapes } from "./upgrade_flags.ts";

export const witnessCommand: ServerCommand = {
  name: "witness",
  usage: "wherry witness --server URL --token TOKEN [FLAGS]",
  description:
    "Run a witness in the foreground. A witness votes but stores no cluster data. Run it on a third host, so that a two-server cluster tolerates the failure of any one of the three. It prints one line on standard output when it is ready.",
  groups: [
    {
      title: "Flags",
      settings: [
        serverSetting,
        { name: "token", value: "TOKEN", help: 'Join token, from "wherry token create --role witness"' },
        configSetting,
        {
          name: "data-dir",
          value: "DIR",
          help: "Directory for the witness's key and voting state",
          default: "/var/lib/wherry-witness",
        },
        {
          name: "name",
          value: "NAME",
          help: "Member name of this witness",
          defaultDescription: "its current name; at the first start, the hostname",
        },
        { name: "bind-address", value: "IP", help: "IP address on which the witness listens", default: "0.0.0.0" },
        { name: "peer-port", value: "PORT", help: "Port on which the witness listens", default: "2380" },
        {
          name: "address",
          value: "IP",
          help: "IP address at which the servers reach the witness",
          defaultDescription: "the address of the default route's interface",
        },
        disableUpgradeSetting,
        ...logSettings,
      ],
    },
  ],
  notes: [],
  example: "wherry witness --server https://192.0.2.7:6443 --token TOKEN",
};

const Settings = z.strictObject({
  ...sharedSettingSchemas,
  ...upgradeFlagShapes,
  "data-dir": absolutePathSchema.default("/var/lib/wherry-witness"),
  name: dnsNameSchema.optional(),
  address: ipv4.optional(),
});

export interface WitnessConfig {
  /** The URL of any server in the cluster that the witness joins. It is required at the first start. */
  readonly server: string | undefined;
  readonly token: string | undefined;
  readonly dataDir: string;
  readonly name: string;
  readonly bindAddress: string;
  readonly peerPort: number;
  readonly address: string;
  readonly disableUpgrade?: boolean | undefined;
  readonly logLevel: "debug" | "info" | "warn" | "error";
  readonly logFormat: "text" | "json";
}

/**
 * Reads and validates the witness's configuration. Throws ConfigError for invalid settings, and NoAddressYet if the
 * host's network is not up.
 */
export function readWitnessConfig(
  sources: SettingSources & { readonly hostName: () => string; readonly hostAddress: () => string | undefined },
): WitnessConfig {
  const { values } = readSettings(witnessCommand, Settings, sources);
  if (values.server !== undefined && values.token === undefined)
    throw new ConfigError(
      '--server requires --token: to get one, run "wherry token create --role witness" on a server of the cluster',
    );
  const address = values.address ?? sources.hostAddress();
  if (address === undefined) throw new NoAddressYet();
  return {
    server: values.server,
    token: values.token,
    dataDir: values["data-dir"],
    name: values.name ?? toNodeName(sources.hostName()),
    bindAddress: values["bind-address"],
    peerPort: values["peer-port"],
    address,
    disableUpgrade: values["disable-upgrade"] || undefined,
    logLevel: values["log-level"],
    logFormat: values["log-format"],
  };
}
