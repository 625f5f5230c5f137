/**
 * The flags of `wherry up`, from which its help and the reference documentation are generated. read_config.ts validates
 * their values.
 */

import { defaultDockerHost } from "../../cluster/installation/local_node.ts";
import { acmeFlags } from "./acme_flags.ts";
import { addressFlags } from "./address_flags.ts";
import { agentSetting } from "./agent_flags.ts";
import { buildFlags } from "./build_flags.ts";
import { evictionFlags } from "./eviction_flags.ts";
import { externalIpSetting } from "./external_ip_flag.ts";
import { ingressFlags } from "./ingress_flags.ts";
import { k3sAliases } from "./k3s_flags.ts";
import { labelFlags } from "./label_flags.ts";
import { networkFlags } from "./network_flags.ts";
import { nodeFlags } from "./node_flags.ts";
import { restoreFlags } from "./restore_flags.ts";
import { configSetting, logSettings, type ServerCommand, serverSetting } from "./settings.ts";
import { disableUpgradeSetting } from "./upgrade_flags.ts";

export const upCommand: ServerCommand = {
  name: "up",
  usage: "wherry up [FLAGS]",
  description:
    "Run a node in the foreground. It prints one line on standard output when its API is serving and its Node is Ready.",
  groups: [
    {
      title: "Node",
      settings: [
        configSetting,
        {
          name: "data-dir",
          value: "DIR",
          help: "Directory for all of the node's state; a server applies the manifests in DIR/server/manifests",
          default: "/var/lib/wherry",
        },
        {
          name: "node-name",
          value: "NAME",
          help: "Name of this node",
          defaultDescription: "its current name; at the first start, the hostname",
        },
        {
          name: "node-ip",
          value: "IP",
          help: "IP address of this node",
          defaultDescription: "the address of the default route's interface",
        },
        externalIpSetting,
        ...labelFlags,
        {
          name: "docker-host",
          value: "URL",
          help: "Docker Engine to use",
          defaultDescription: `$DOCKER_HOST, or ${defaultDockerHost}`,
        },
        {
          name: "disable",
          value: "NAMES",
          help: "Components to disable, comma-separated: scheduler, controllers, kubelet, proxy, dns, ingress, local-storage, load-balancer",
        },
        {
          name: "default-local-storage-path",
          value: "DIR",
          help: "Directory for this node's volumes of the local-path StorageClass",
          default: "DATA-DIR/storage",
        },
        {
          name: "volume-pool-path",
          value: "DIR",
          help: "Directory on a btrfs file system for this node's replicated volumes; without it, they are in DATA-DIR/pool.img",
        },
        {
          name: "trash-retention",
          value: "TIME",
          help: "Time for which deleted volumes, claims and namespaces can be undeleted, such as 12h or 30d; 0 turns the trash off",
          default: "7d",
        },
        {
          name: "built-in-backups",
          value: "MODE",
          help: "Whether a single server without a backup schedule keeps a week of backups in DATA-DIR-backups: on or off",
          default: "on",
        },
        {
          name: "write-kubeconfig",
          value: "FILE",
          help: "Path of the admin kubeconfig",
          default: "DATA-DIR/kubeconfig.yaml",
        },
        {
          name: "write-kubeconfig-mode",
          value: "MODE",
          help: "Mode of the admin kubeconfig, such as 644; anyone who can read it has root access to the nodes",
          defaultDescription: "600",
        },
      ],
    },
    {
      title: "Listeners",
      settings: [
        {
          name: "bind-address",
          value: "IP",
          help: "IP address of the API, kubelet and proxy health ports",
          default: "0.0.0.0",
        },
        { name: "https-listen-port", value: "PORT", help: "Port of the API server", default: "6443" },
        ...addressFlags,
        {
          name: "peer-port",
          value: "PORT",
          help: "Port for traffic between the servers of a cluster",
          default: "2380",
        },
        { name: "kubelet-port", value: "PORT", help: "Port of the kubelet's metrics endpoints", default: "10250" },
        {
          name: "proxy-health-port",
          value: "PORT",
          help: "Port on which external load balancers check this node; 0 turns it off",
          default: "10256",
        },
        {
          name: "etcd-port",
          value: "PORT",
          help: "Serve the etcd v3 API on this port, to clients with a certificate from DATA-DIR/pki/etcd",
          defaultDescription: "off",
        },
      ],
    },
    {
      title: "Joining and recovery",
      settings: [
        serverSetting,
        agentSetting,
        {
          name: "token",
          value: "TOKEN",
          help: 'A join token from "wherry token create --role server" or "--role agent", for --server. Without --server, any other value is the admin bearer token for this start',
          defaultDescription: "generated at the first start",
        },
        {
          name: "recover",
          value: "MODE",
          help: "Disaster recovery; may lose recent writes.\nsnapshot: start a single-server cluster from the intact part of a corrupt store\nmajority: continue as a one-server cluster after quorum is permanently lost",
        },
        ...restoreFlags,
      ],
    },
    {
      title: "Datastore",
      settings: [
        {
          name: "store-reads",
          value: "MODE",
          help: "How consistent reads are confirmed: quorum asks the other servers each time; lease lets the leader rely on its clock for one second",
          default: "quorum",
        },
        {
          name: "encrypt-resources",
          value: "NAMES",
          help: "Resources to encrypt at rest, such as secrets,configmaps,widgets.example.com",
          default: "secrets",
        },
        {
          name: "datastore-endpoint",
          value: "URLS",
          help: "Use an external etcd (3.4 or later) at these comma-separated URLs, such as https://192.0.2.7:2379",
          defaultDescription: "the embedded store",
        },
        {
          name: "datastore-cafile",
          value: "FILE",
          help: "CA bundle that verifies the external etcd",
          defaultDescription: "the system CAs",
        },
        { name: "datastore-certfile", value: "FILE", help: "Client certificate for the external etcd" },
        { name: "datastore-keyfile", value: "FILE", help: "Private key of --datastore-certfile" },
      ],
    },
    { title: "Networking and DNS", settings: networkFlags },
    { title: "Ingress proxy", settings: ingressFlags },
    { title: "ACME certificates", settings: acmeFlags },
    {
      title: "Authentication",
      settings: [
        {
          name: "token-auth-file",
          value: "FILE",
          help: 'Static bearer tokens, read at startup; each line is token,user,uid,"group1,group2"',
        },
        { name: "oidc-issuer-url", value: "URL", help: "OpenID Connect issuer whose ID tokens the API server accepts" },
        {
          name: "oidc-client-id",
          value: "ID",
          help: "Client ID of this cluster at the issuer, which must be the tokens' audience",
        },
        {
          name: "oidc-client-secret-file",
          value: "FILE",
          help: "File with the client secret for the console's sign-in, read at startup; or set the secret itself in WHERRY_OIDC_CLIENT_SECRET",
          defaultDescription: "a public client",
        },
        { name: "oidc-username-claim", value: "CLAIM", help: "Claim to use as the username", default: "sub" },
        {
          name: "oidc-username-prefix",
          value: "TEXT",
          help: 'Prefix for usernames, or "-" for none',
          defaultDescription: 'the issuer URL and "#"; none for the email claim',
        },
        { name: "oidc-groups-claim", value: "CLAIM", help: "Claim that lists the user's groups" },
        { name: "oidc-groups-prefix", value: "TEXT", help: "Prefix for group names" },
        {
          name: "oidc-ca-file",
          value: "FILE",
          help: "CA bundle that verifies the issuer, in PEM format",
          defaultDescription: "the system CAs",
        },
      ],
    },
    { title: "Pods", settings: nodeFlags },
    {
      title: "Node failure",
      settings: [
        {
          name: "default-not-ready-toleration-seconds",
          value: "SECONDS",
          help: "Time that new pods stay on a node that is not ready before they are evicted, unless they have their own toleration; set it on every server",
          default: "300",
        },
        {
          name: "default-unreachable-toleration-seconds",
          value: "SECONDS",
          help: "Time that new pods stay on a node that is unreachable before they are evicted, unless they have their own toleration; set it on every server",
          default: "300",
        },
        {
          name: "watchdog-device",
          value: "PATH",
          help: "Watchdog that resets this host if the pods of a volume with failoverAfter cannot be stopped; softdog is loaded if the device is missing.\nnone: fail over without a watchdog, at the risk of two writers if the guard process fails",
          default: "/dev/watchdog",
        },
      ],
    },
    { title: "Upgrades", settings: [disableUpgradeSetting] },
    { title: "Eviction and image garbage collection", settings: evictionFlags },
    { title: "Image builds", settings: buildFlags },
    {
      title: "Audit log",
      settings: [
        {
          name: "audit-policy-file",
          value: "FILE",
          help: "Enable the audit log with this audit.k8s.io/v1 Policy",
          defaultDescription: "off",
        },
        {
          name: "audit-log-path",
          value: "FILE",
          help: "Path of the audit log, which has one JSON event per line",
          default: "DATA-DIR/audit/audit.log",
        },
        {
          name: "audit-log-maxage",
          value: "DAYS",
          help: "Days to retain rotated audit logs; 0 means no limit",
          default: "0",
        },
        {
          name: "audit-log-maxbackup",
          value: "N",
          help: "Number of rotated audit logs to retain; 0 means no limit",
          default: "10",
        },
        { name: "audit-log-maxsize", value: "MB", help: "Size at which the audit log is rotated", default: "100" },
      ],
    },
    {
      title: "Logging and history",
      settings: [
        ...logSettings,
        {
          name: "history-maxage",
          value: "DAYS",
          help: "Days to retain events and the last log lines of containers. Outages are retained for at least 90; with 0, only events are retained, for one hour",
          default: "7",
        },
        { name: "history-maxsize", value: "MB", help: "Maximum size of DATA-DIR/history", default: "32" },
        {
          name: "logs-maxsize",
          value: "MB",
          help: "Maximum size of this node's archive of apps' output and requests, after compression",
          default: "1024",
        },
      ],
    },
  ],
  aliases: k3sAliases,
  notes: [
    "The common flags of k3s, such as --cluster-init, --disable traefik and --kubelet-arg, are accepted too. The migration guide lists them.",
    "Exit codes: 0 after SIGTERM or SIGINT; 2 if restarting with the same settings cannot help (invalid flags, or a node that was removed from its cluster); 1 for any other failure.",
  ],
  example: "wherry up --data-dir /srv/wherry --node-name server1",
};
