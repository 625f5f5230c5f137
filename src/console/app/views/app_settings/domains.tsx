/** The rows of an app's domains and redirects. */
import { backendText, parseDomainText } from "../../../../apps/compose/syntax/domain_text.ts";
import { autoHost } from "../../../../wherry_api/networking/apps_domain.ts";
import { hostnameProblem } from "../../../../wherry_api/networking/host_ingress.ts";
import {
  type Entry,
  hasAddedDatabase,
  hostnameOf,
  listOf,
  mainDomainOf,
  withDomain,
  withEntry,
  withMainDomain,
  withoutDomain,
} from "../../model/deploy/settings_form.ts";
import { Choice } from "../data/choice.tsx";
import { DomainHint, tlsOptionsOf } from "../deploy/domain_hint.tsx";
import { editRow, Select, ServiceSelect, Text } from "./controls.tsx";
import type { Editor } from "./editor.ts";
import { AddButton, type Row, rowsOf } from "./rows.tsx";
import { strings } from "./strings.ts";

const { domains: texts } = strings;

/** `served` are the hostnames that the app answers at now. Its files can declare some that the settings lack. */
export function hostsOf({ values, before = {} }: Editor, served: readonly string[]): string[] {
  const isSetting = (host: string) => listOf(before, "domains").has(host) || listOf(before, "redirects").has(host);
  return [...new Set([...listOf(values, "domains").keys(), ...served.filter((host) => !isSetting(host))])];
}

function hostProblem({ values }: Editor, text: string, ownHost: string | undefined): string | false {
  const host = hostnameOf(text);
  if (host !== autoHost && hostnameProblem(host.replace(/^\*\./, ""))) return texts.badHost;
  const isListed = listOf(values, "domains").has(host) || listOf(values, "redirects").has(host);
  return host !== ownHost && isListed && strings.isListed(host);
}

const portProblem = (port: string) =>
  port !== "" && !(/^[1-9]\d*$/.test(port) && Number(port) <= 65_535) && texts.badPort;

/** The setting `port` is the main domain's. A Dockerfile app always uses it, because it also tells the app its port. */
function routeOf({ values, isDockerfileApp }: Editor, host: string | undefined, backend = "") {
  const { service = "", port } = parseDomainText(`${backend}=`);
  const usesPortSetting = host === mainDomainOf(values) && !port && (isDockerfileApp || values.port !== undefined);
  return { service, port: `${(usesPortSetting ? values.port : port) ?? ""}`, usesPortSetting };
}

async function editDomain(editor: Editor, host?: string): Promise<void> {
  const { values, isDockerfileApp, onChange } = editor;
  const services = editor.services.filter(({ name, isOneShot }) => !isOneShot && !hasAddedDatabase(values, name));
  const isMain = host === mainDomainOf(values);
  const { usesPortSetting, ...route } = routeOf(editor, host, listOf(values, "domains").get(host ?? ""));
  const mustChoose = isMain && host === undefined && !isDockerfileApp && services.length > 1;
  const mainHasService = parseDomainText(values.host ?? "").service !== undefined;
  // Removing the only domain has removed this setting, and the next domain replaces that one.
  const tls = (values.host ? values : editor.before)?.tls ?? "auto";
  const initial = { host: host ?? "", ...route, tls, becomesMain: "" };
  const draft = await editRow<Record<keyof typeof initial, string>>({
    title: host ?? texts.add,
    isNew: host === undefined,
    initial,
    problemsOf: (draft) => ({
      host: hostProblem(editor, draft.host, host),
      port: portProblem(draft.port),
      service:
        (mustChoose && !draft.service && strings.chooseService) ||
        (draft.becomesMain && draft.service && !mainHasService && texts.tieMainFirst(mainDomainOf(values) ?? "")),
    }),
    fields: (bind, draft) => (
      <>
        <Text
          label={texts.host}
          placeholder="shop.example.com"
          hint={<DomainHint text={texts.hostHint} host={draft.host} onChange={bind("host").onChange} />}
          {...bind("host")}
        />
        <div class="fields">
          {(services.length > 1 || initial.service || (!isDockerfileApp && services.length === 0)) && (
            <ServiceSelect
              services={services}
              none={mustChoose ? strings.choose : isMain ? strings.automatic : texts.likeMain}
              {...bind("service")}
            />
          )}
          <Text label={texts.port} type="number" placeholder={strings.automatic} {...bind("port")} />
        </div>
        <Select label={texts.tls} hint={texts.tlsHint} options={tlsOptionsOf(draft.host)} {...bind("tls")} />
        {!isMain && (
          <p>
            <Choice checked={draft.becomesMain !== ""} onChange={(on) => bind("becomesMain").onChange(on ? "on" : "")}>
              {texts.makeMain}
            </Choice>
          </p>
        )}
      </>
    ),
  });
  if (draft === undefined) return;
  const newHost = hostnameOf(draft.host);
  const backend = backendText({
    host: newHost,
    service: draft.service,
    port: (!usesPortSetting && draft.port) || undefined,
  });
  const changed = {
    ...withDomain(values, host ?? newHost, backend, newHost),
    ...(usesPortSetting && { port: Number(draft.port) || undefined }),
    ...(draft.tls !== (values.tls ?? "auto") && {
      tls: draft.tls === "internal" ? ("internal" as const) : ("auto" as const),
    }),
  };
  onChange(draft.becomesMain ? withMainDomain(changed, newHost, isDockerfileApp) : changed);
}

async function editRedirect(editor: Editor, targets: readonly string[], from?: string): Promise<void> {
  const { values, onChange } = editor;
  const draft = await editRow({
    title: from ?? texts.addRedirect,
    isNew: from === undefined,
    initial: { from: from ?? "", to: listOf(values, "redirects").get(from ?? "") ?? targets[0] ?? "" },
    problemsOf: (draft) => ({ from: hostProblem(editor, draft.from, from) }),
    fields: (bind) => (
      <>
        <Text label={texts.from} placeholder="www.example.com" hint={texts.hostHint} {...bind("from")} />
        {targets.length > 0 ? (
          <Select label={texts.to} options={targets} {...bind("to")} />
        ) : (
          <Text label={texts.to} {...bind("to")} />
        )}
      </>
    ),
  });
  if (draft === undefined) return;
  const newFrom = hostnameOf(draft.from);
  onChange(withEntry(values, "redirects", from ?? newFrom, hostnameOf(draft.to), newFrom));
}

export function domainRows(editor: Editor, served: readonly string[] = []): Row[] {
  const { values, before = {}, isDockerfileApp, onChange } = editor;
  const hasSeveral = listOf(values, "domains").size > 1;
  const ofMain: Entry[] = [["tls"], ["port"]];
  return [
    ...rowsOf(editor, "domains", (host, backend) => {
      const { service, port } = routeOf(editor, host, backend);
      const isMain = host === mainDomainOf(values);
      return {
        name: host === autoHost ? texts.automaticName : host,
        detail: [isMain && hasSeveral && texts.main, texts.route(service, port)].filter(Boolean).join(" · "),
        entries: [["domains", host], ...(host === (mainDomainOf(before) ?? mainDomainOf(values)) ? ofMain : [])],
        edit: () => editDomain(editor, host),
        remove: () => onChange(withoutDomain(values, host, isDockerfileApp)),
      };
    }),
    ...rowsOf(editor, "redirects", (from, to) => ({
      name: from,
      detail: texts.redirectsTo(to),
      edit: () => editRedirect(editor, hostsOf(editor, served), from),
    })),
  ];
}

export const DomainButtons = ({ editor, served = [] }: { editor: Editor; served?: readonly string[] }) => (
  <>
    <AddButton label={texts.add} onClick={() => editDomain(editor)} />
    <AddButton label={texts.addRedirect} onClick={() => editRedirect(editor, hostsOf(editor, served))} />
  </>
);
