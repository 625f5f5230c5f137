/** Finds the domains that a template would publish although the owner has not given them. */
import { domainOf, noDomain } from "../../compose/project/coolify.ts";
import { templateFileOf } from "../../compose/project/header.ts";
import { domainsOf } from "../../model/objects/exposure.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { projectOf } from "../../model/objects/workloads.ts";
import { hostsOf } from "../../model/settings/domains.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

export function templateDomainHazards({ bundle, observed, manifestsToApply }: Comparison): Hazard[] {
  const { definition, generated = {}, copyOf, project } = bundle;
  const template = templateFileOf(definition?.files);
  // The domains of a copy were accepted with its original.
  if (definition === undefined || template === undefined || project === undefined || copyOf !== undefined) return [];
  const { settings } = definition;
  const accepted = [
    ...hostsOf(settings),
    ...Object.keys(settings.redirects ?? {}),
    ...Object.values(settings.variables ?? {}).flatMap((value) => value.toLowerCase().split(/[^a-z0-9.*-]+/)),
    ...observed.objects.flatMap((one) => (projectOf(one) === project ? domainsOf(one.object) : [])),
  ];
  // The ID names the service, because a generated domain differs in each attempt.
  const added = manifestsToApply.flatMap(({ name, object }) =>
    domainsOf(object).flatMap((host) =>
      accepted.includes(host) ? [] : { service: name.replace(/-routes(-[a-z]+)?$/, ""), host },
    ),
  );
  return [...Map.groupBy(added, ({ service }) => service)].map(([service, entries]) => {
    const hosts = entries.map(({ host }) => host);
    const variables = Object.keys(generated).filter((name) =>
      hosts.includes(domainOf(name, generated)?.hosts[0] ?? ""),
    );
    return hazard(
      "restriction",
      ["domain", service],
      `${service} from the template ${template.name} would be public at ${hosts.join(", ")}, which you have not asked for`,
      variables.length === 0
        ? "Go ahead only if you trust the template with that"
        : `To keep it private, set the variable ${variables.map((name) => `${name}=${noDomain}`).join(" and ")}. For a domain of your own, set it to that domain`,
    );
  });
}
