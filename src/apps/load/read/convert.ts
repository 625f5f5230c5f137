/** Converts a Compose project with its app's settings. Every entry point uses this, so the settings mean the same. */

import { checkAnnotation } from "../../../kinds/networking/check_annotation.ts";
import { isPrivateIpv4 } from "../../../lib/ipv4.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { addressInHost, isRelayName } from "../../../wherry_api/networking/apps_domain.ts";
import { httpsRedirectOf, undecidedHttpsHosts } from "../../../wherry_api/networking/https_redirect.ts";
import { requestLogAnnotation } from "../../../wherry_api/networking/request_log.ts";
import { type ConversionOptions, type ConvertedProject, projectToObjects } from "../../compose/objects.ts";
import { withSchedules } from "../../compose/pods/schedules.ts";
import type { Project } from "../../compose/project/project.ts";
import { inactiveGuests } from "../../compose/project/selection.ts";
import type { DomainOptions } from "../../compose/routing/domain.ts";
import type { ComposedObject } from "../../compose/service/context.ts";
import { entryText, parseDomainText, withService } from "../../compose/syntax/domain_text.ts";
import type { ReadResult } from "../../model/deploy_input.ts";
import { ingressRulesOf } from "../../model/objects/fields.ts";
import { hostsOf } from "../../model/settings/domains.ts";
import { withFailoverMark } from "../../model/settings/failover_mark.ts";
import { withLimits } from "../../model/settings/resource_limits.ts";
import { type ConversionSettings, isSet } from "../../model/settings/schema.ts";
import { withDeclaredServices } from "../../model/settings/service_names.ts";
import { checkScalable, withReleaseTimeout, withScale } from "../../model/settings/service_settings.ts";
import { withSyncWritesMark } from "../../model/settings/sync_writes_mark.ts";
import { settingTable } from "../../model/settings/table.ts";
import { withUpdateOrder } from "../../model/settings/update_order.ts";
import { needsHttps } from "./app_project.ts";
import { withDomainSettings } from "./domain_ingresses.ts";
import { convertOnLabelDomain, type PreviewOf } from "./preview_domain.ts";

export interface ConvertedApp extends ConvertedProject {
  /** The names of the variables that no Compose file and no service uses. */
  readonly unusedVariables: readonly string[];
  /** True if a service has `env_file: .env`. */
  readonly readsDotEnv: boolean;
}

/** Adds the settings that stand for keys of a Compose file. */
export function withServiceSettings(project: Project, settings: ConversionSettings): Project {
  const { schedules, scale, releaseTimeout } = withDeclaredServices(settings, project);
  return withReleaseTimeout(withScale(withSchedules(project, schedules), scale), releaseTimeout);
}

export async function convertApp(
  project: Project,
  effects: Parameters<typeof projectToObjects>[1],
  given: ConversionSettings,
  options: Pick<ConversionOptions, "isLenient" | "images" | "earlier">,
  previewOf?: PreviewOf,
): Promise<ConvertedApp> {
  const settings = withDeclaredServices(given, project);
  const { variables = {}, probe, requestLog, extendsDotEnv } = settings;
  const addedToDotEnv = extendsDotEnv && Object.keys(variables).length > 0 ? variables : undefined;
  const domainOptions = domainOptionsOf(settings, project);
  const complete = { ...withServiceSettings(project, settings), addedToDotEnv };
  const failsOver = settings.failover === true;
  const convert = (domains: DomainOptions) =>
    projectToObjects(complete, effects, { ...options, ...domains, failsOver });
  // A template and a Dockerfile app take their domain from the settings alone.
  const mayHaveLabels = previewOf !== undefined && !project.mainDomain && !project.dockerfile;
  const onLabelDomain = mayHaveLabels ? await convertOnLabelDomain(convert, settings, previewOf) : undefined;
  const ordered = withUpdateOrder(onLabelDomain ?? (await convert(domainOptions)), project, settings.updateOrder);
  const converted = withLimits(ordered, settings, options.earlier);
  checkScalable(converted, settings.scale);
  const idleHosts = hostsOf(settings).filter((host) => !hostsOf(domainOptions).includes(host));
  const objects = withDomainSettings(converted.objects, settings, {
    plainHttpHosts: options.earlier?.plainHttpHosts ?? [],
    isInactive: (host) => idleHosts.includes(host) || JSON.stringify(project.inactiveServices ?? {}).includes(host),
  });
  const dotEnvReaders = Object.keys(project.services).filter((service) =>
    listAt(project.services[service], "env_file").some((file) => fieldOf(file, "path") === `${project.directory}/.env`),
  );
  // A variable is added only to .env, so it does not override one that another env_file sets.
  const isInDotEnv = (name: string) =>
    dotEnvReaders.length > 0 && converted.services.some(({ fromEnvFiles }) => fromEnvFiles?.includes(name));
  // Without a domain, the services are checked directly.
  const checkedKind = objects.some(isIngress) ? "Ingress" : "Service";
  return {
    ...converted,
    objects: objects
      .map((object) =>
        probe && object.kind === checkedKind
          ? annotated(object, checkAnnotation, probe)
          : withFailoverMark(object, failsOver),
      )
      .map((object) => withSyncWritesMark(object, settings.syncWrites === true))
      // The Services carry it too, so that it covers every route to the app.
      .map((object) =>
        requestLog && (object.kind === "Service" || isIngress(object))
          ? annotated(object, requestLogAnnotation, requestLog)
          : object,
      ),
    notes: [
      ...converted.notes,
      ...domainNotes(settings, converted, idleHosts),
      ...hostsOf(settings).flatMap((host) =>
        addressDomainNotes(host, settings, needsHttps(settings, project.mainDomain !== undefined, host)),
      ),
      ...keptHttpNotes(converted.objects, objects),
    ],
    readsDotEnv: dotEnvReaders.length > 0,
    unusedVariables: Object.keys(variables).filter(
      (name) => variables[name] && !isInDotEnv(name) && !isUsed(project, converted, name),
    ),
  };
}

/** `source` names the files in messages. */
export function readResultOf(project: Project, converted: ConvertedProject & Partial<ConvertedApp>, source: string) {
  const { objects, services, declared, builds, domain, isDockerfileApp, unusedVariables, readsDotEnv, notes } =
    converted;
  return {
    services,
    declared,
    builds,
    domain,
    isDockerfileApp,
    unusedVariables,
    readsDotEnv,
    notes,
    objects: objects.map((object) => ({ source, object })),
    project: project.name,
    inactiveGuests: inactiveGuests(project),
    variables: [],
    missingFiles: [],
  } satisfies ReadResult;
}

/** Leaves out the domains whose service belongs to a disabled profile. */
function domainOptionsOf(settings: ConversionSettings, { inactiveServices = {} }: Project): DomainOptions {
  const { host, hostService, port, tls, domains = {} } = settings;
  const isActive = (service = hostService) => service === undefined || !Object.hasOwn(inactiveServices, service);
  const active = Object.entries(domains).filter((entry) => isActive(parseDomainText(entryText(entry)).service));
  const main = host && isActive() ? { host: withService(host, hostService), port } : {};
  return { ...main, tls, domains: Object.fromEntries(active) };
}

/** The settings that apply to domains, also to those of labels, and that wait if there is none. */
const routeSettings = ["passwords", "allowFrom", "httpsRedirect"] as const;

function domainNotes(
  settings: ConversionSettings,
  { objects }: ConvertedProject,
  idleHosts: readonly string[],
): Note[] {
  const notes = idleHosts.map(
    (host) => noteOf`IdleDomain: ${host} is not served until the profile of its service is enabled`,
  );
  if (!objects.some(isIngress))
    return [
      ...notes,
      ...routeSettings.flatMap((name) =>
        isSet(settings[name])
          ? noteOf`SettingNeedsDomain: ${settingTable[name].flag} has no effect until the app has a domain from --host or labels`
          : [],
      ),
    ];
  return notes;
}

function addressDomainNotes(host: string, { tls }: ConversionSettings, hasLogin: boolean): Note[] {
  const address = addressInHost(host);
  if (address === undefined) return [];
  const limit = addressDomainLimit(host, tls, hasLogin);
  const trial = noteOf`AddressDomain: ${host} is for trying things out: it depends on sslip.io${limit}. For names under your own domain, run: wherry set apps-domain DOMAIN`;
  const reach = noteOf`PrivateAddressDomain: ${address} is a private address, so ${host} works only in the server's network. If the server has a public address, run: wherry set apps-domain ADDRESS`;
  return isPrivateIpv4(address) || /^(127\.|169\.254\.|f[cde][\da-f]{2}:)/.test(address) ? [trial, reach] : [trial];
}

function addressDomainLimit(host: string, tls: ConversionSettings["tls"], hasLogin: boolean): string {
  if (tls === "internal") return "";
  if (isRelayName(host)) return ", and may never get a public certificate";
  if (tls === "auto") return ", and may never get a certificate";
  return `, and has ${hasLogin ? "a certificate from Wherry's own CA" : "no HTTPS"}, so a browser may ask before it opens the site`;
}

/** Names the existing domains that keep serving HTTP although their labels ask for the redirect. */
function keptHttpNotes(converted: readonly ComposedObject[], applied: readonly ComposedObject[]): Note[] {
  const keptHosts = new Set(applied.flatMap(undecidedHttpsHosts));
  return converted.flatMap((object) =>
    ingressRulesOf(object)
      .map((rule) => String(rule.host))
      .filter((host) => keptHosts.has(host) && httpsRedirectOf(object.metadata.annotations, host))
      .map(
        (host) =>
          noteOf`KeepsHttp: ${host} keeps serving HTTP despite its redirectscheme label, because it was deployed without a redirect. To redirect it, deploy with --https-redirect, or run the command that wherry doctor shows`,
      ),
  );
}

const isIngress = ({ kind }: ComposedObject) => kind === "Ingress";

const annotated = (object: ComposedObject, key: string, value: string): ComposedObject => ({
  ...object,
  metadata: { ...object.metadata, annotations: { ...object.metadata.annotations, [key]: value } },
});

function isUsed(project: Project, { services, builds }: ConvertedProject, name: string): boolean {
  const passesThrough = (values: unknown) => Object.entries(values ?? {}).some(([key, to]) => key === name && !to);
  return (
    name.startsWith("COMPOSE_") ||
    (project.isCoolify === true && name.startsWith("SERVICE_")) ||
    project.referencedVariables?.has(name) === true ||
    services.some(({ variables }) => name in variables) ||
    Object.values(project.inactiveServices ?? {}).some(({ environment }) => passesThrough(environment)) ||
    builds.some(({ build }) => name in (build.args ?? {})) ||
    Object.values(project.secrets).some(({ environment }) => environment === name)
  );
}

export const unusedVariablesNotes = (names: readonly string[]): Note[] =>
  names.length === 0
    ? []
    : [
        noteOf`UnusedVariables: the Compose file does not use ${names.join(", ")}, so the value has no effect. To pass it to a service, write ${names[0]}: \${${names[0]}} under environment`,
      ];
