import type { CommandEntry } from "../command_entry.ts";

export const createCommand: CommandEntry = {
  name: "create",
  summary: "Create an object from a file or from flags",
  load: () => import("../commands/create/create.ts"),
  subcommands: [
    {
      name: "deployment",
      aliases: ["deploy"],
      summary: "Create a Deployment",
      load: () => import("../commands/create/deployment.ts"),
    },
    {
      name: "namespace",
      aliases: ["ns"],
      summary: "Create a Namespace",
      load: () => import("../commands/create/namespace.ts"),
    },
    {
      name: "configmap",
      aliases: ["cm"],
      summary: "Create a ConfigMap from literals and files",
      load: () => import("../commands/create/configmap.ts"),
    },
    {
      name: "secret",
      example: "wherry create secret generic login --from-literal=password=swordfish",
      summary: "Create a Secret",
      subcommands: [
        {
          name: "generic",
          summary: "Create a Secret from literals and files",
          load: () => import("../commands/create/secret.ts"),
        },
        {
          name: "tls",
          summary: "Create a Secret from a TLS certificate and its key",
          load: () => import("../commands/create/secret_tls.ts"),
        },
        {
          name: "docker-registry",
          summary: "Create a Secret for pulling from a private registry",
          load: () => import("../commands/create/secret_docker_registry.ts"),
        },
      ],
    },
    {
      name: "service",
      example: "wherry create service clusterip web --tcp=8080:80",
      aliases: ["svc"],
      summary: "Create a Service",
      subcommands: [
        {
          name: "clusterip",
          summary: "Create a ClusterIP Service",
          load: () => import("../commands/create/service_clusterip.ts"),
        },
        {
          name: "nodeport",
          summary: "Create a NodePort Service",
          load: () => import("../commands/create/service_nodeport.ts"),
        },
        {
          name: "loadbalancer",
          summary: "Create a LoadBalancer Service",
          load: () => import("../commands/create/service_loadbalancer.ts"),
        },
        {
          name: "externalname",
          summary: "Create an ExternalName Service",
          load: () => import("../commands/create/service_externalname.ts"),
        },
      ],
    },
    {
      name: "job",
      summary: "Create a Job from an image or a CronJob",
      load: () => import("../commands/create/job.ts"),
    },
    {
      name: "cronjob",
      aliases: ["cj"],
      summary: "Create a CronJob",
      load: () => import("../commands/create/cronjob.ts"),
    },
    {
      name: "poddisruptionbudget",
      aliases: ["pdb"],
      summary: "Create a PodDisruptionBudget",
      load: () => import("../commands/create/poddisruptionbudget.ts"),
    },
    {
      name: "ingress",
      aliases: ["ing"],
      summary: "Create an Ingress",
      load: () => import("../commands/create/ingress.ts"),
    },
    {
      name: "quota",
      aliases: ["resourcequota"],
      summary: "Create a ResourceQuota",
      load: () => import("../commands/create/quota.ts"),
    },
    {
      name: "priorityclass",
      aliases: ["pc"],
      summary: "Create a PriorityClass",
      load: () => import("../commands/create/priorityclass.ts"),
    },
    {
      name: "role",
      summary: "Create a Role: permissions in one namespace",
      load: () => import("../commands/create/role.ts"),
    },
    {
      name: "clusterrole",
      summary: "Create a ClusterRole: cluster-wide permissions",
      load: () => import("../commands/create/clusterrole.ts"),
    },
    {
      name: "rolebinding",
      summary: "Grant a role in one namespace",
      load: () => import("../commands/create/rolebinding.ts"),
    },
    {
      name: "clusterrolebinding",
      summary: "Grant a ClusterRole in the entire cluster",
      load: () => import("../commands/create/clusterrolebinding.ts"),
    },
    {
      name: "token",
      summary: "Request a token for a ServiceAccount",
      load: () => import("../commands/create/token.ts"),
    },
    {
      name: "serviceaccount",
      aliases: ["sa"],
      summary: "Create a ServiceAccount",
      load: () => import("../commands/create/serviceaccount.ts"),
    },
  ],
};
