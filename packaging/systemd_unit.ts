import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Reads the unit from docs/guides/install.md, so that the docs, the packages and the tests all use the same text. */
export function systemdUnit(): string {
  const page = readFileSync(join(import.meta.dirname, "../docs/guides/install.md"), "utf8");
  const unit = /```ini\n([^`]*ExecStart=[^`]*)```/.exec(page)?.[1];
  if (unit === undefined) throw new Error("docs/guides/install.md contains no systemd unit");
  return unit;
}

/** The relay faces the internet, so it gets no privilege but low ports. The JIT rules out MemoryDenyWriteExecute. */
const relayUnit = `[Unit]
Description=Wherry relay
After=network.target
StartLimitIntervalSec=0

[Service]
ExecStart=/usr/local/bin/wherry relay serve
Restart=always
RestartSec=1
# Each visitor takes two file descriptors.
LimitNOFILE=65536
DynamicUser=yes
StateDirectory=wherry-relay
StateDirectoryMode=0700
UMask=0077
AmbientCapabilities=CAP_NET_BIND_SERVICE
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
NoNewPrivileges=yes
LockPersonality=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM

[Install]
WantedBy=multi-user.target
`;

/** The units by file name. A witness has its own settings and command, and does not need Docker. */
export function systemdUnits(): Readonly<Record<string, string>> {
  const node = systemdUnit();
  const witness = node
    .replace("Description=Wherry", "Description=Wherry witness")
    .replace(" docker.service", "")
    .replace(/^# Optional settings.*/m, "# Optional settings, such as WHERRY_NAME=witness1.")
    .replace("/etc/default/wherry", "/etc/default/wherry-witness")
    .replace("wherry up", "wherry witness");
  return { "wherry.service": node, "wherry-witness.service": witness, "wherry-relay.service": relayUnit };
}
