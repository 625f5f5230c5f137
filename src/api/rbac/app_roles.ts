/** The roles of `wherry invite`. They are not aggregated, so that no chart adds to them. */
import { traefikGroup } from "../../kinds/traefik/objects.ts";
import { roleNames } from "../../wherry_api/access/names.ts";
import { allow, type RuleFactory, readVerbs, writeVerbs } from "./rule_builders.ts";

const appResources = Object.entries({
  "": "pods services configmaps persistentvolumeclaims",
  apps: "deployments deployments/scale replicasets statefulsets statefulsets/scale daemonsets",
  batch: "jobs cronjobs",
  autoscaling: "horizontalpodautoscalers",
  policy: "poddisruptionbudgets",
  "networking.k8s.io": "ingresses networkpolicies",
});

const viewRules: readonly RuleFactory[] = [
  ...appResources.map(([group, resources]) => allow(readVerbs, group, resources)),
  allow(readVerbs, "", "pods/log events endpoints namespaces resourcequotas limitranges"),
  allow(readVerbs, "apps", "controllerrevisions"),
  allow(readVerbs, "discovery.k8s.io", "endpointslices"),
  allow(readVerbs, "events.k8s.io", "events"),
  allow(readVerbs, "metrics.k8s.io", "pods"),
  allow("get list", "wherry", "sources"),
];

const deployRules: readonly RuleFactory[] = [
  ...viewRules,
  ...appResources.map(([group, resources]) => allow(writeVerbs, group, resources)),
  allow(`${readVerbs} ${writeVerbs}`, "", "secrets"),
  allow(`${readVerbs} ${writeVerbs}`, "coordination.k8s.io", "leases"),
  allow(`${readVerbs} ${writeVerbs}`, traefikGroup, "middlewares"),
  allow("get create", "", "pods/exec pods/attach pods/portforward"),
  allow("create", "wherry", "builds"),
  // To sync and to pause. A source that they had added or changed would keep deploying after their revocation.
  allow("patch", "wherry", "sources"),
];

export const appRoleRules = { [roleNames.view]: viewRules, [roleNames.deploy]: deployRules };
