import { Command } from "@commander-js/extra-typings";
import { type IngressSpec, ingressKind } from "../../../kinds/networking/ingress.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect, dryRunOption, outputOption, saveConfigOption } from "../../flags.ts";
import { createObject } from "../../objects/create.ts";

type IngressRule = NonNullable<IngressSpec["rules"]>[number];
type IngressTls = NonNullable<IngressSpec["tls"]>[number];

export function define(cli: Cli) {
  return new Command()
    .description("Create an Ingress that routes external HTTP requests to Services")
    .argument("<name>", "Name of the new object")
    .option(
      "--rule <rule>",
      "HOST/PATH=SERVICE:PORT[,tls[=SECRET]]; a path that ends in * matches as a prefix",
      collect,
    )
    .option("--default-backend <service>", "SERVICE:PORT for requests that match no rule")
    .option("--class <name>", "IngressClass, which selects the ingress controller")
    .option("--annotation <pair>", "Annotation for the ingress controller, as KEY=VALUE; may be repeated", collect)
    .addOption(outputOption)
    .addOption(saveConfigOption)
    .addOption(dryRunOption)
    .addHelpText("after", '\nExample:\n  wherry create ingress web --rule="example.com/*=web:80,tls=web-cert"')
    .action(async (name, { rule: rules = [], defaultBackend, class: ingressClassName, annotation = [], ...flags }) => {
      if (rules.length === 0 && defaultBackend === undefined)
        throw new UsageError(
          "not enough information provided: every ingress has to either specify a default-backend (which catches all traffic) or a list of rules (which catch specific paths)",
        );
      const backend = defaultBackend === undefined ? undefined : /^([^:]+):([^:]+)$/.exec(defaultBackend);
      if (backend === null) throw new UsageError("default-backend should be in format servicename:serviceport");
      const annotations = Object.fromEntries(
        annotation.map((text) => {
          const equals = text.indexOf("=");
          if (equals < 1) throw new UsageError(`annotation ${text} is invalid and should be in format key=[value]`);
          return [text.slice(0, equals), text.slice(equals + 1)];
        }),
      );
      const spec: IngressSpec = {
        ...(ingressClassName === undefined ? {} : { ingressClassName }),
        ...(backend === undefined ? {} : { defaultBackend: backendOf(backend[1], backend[2]) }),
        ...parseRules(rules),
      };
      const metadata = { name, ...(annotation.length === 0 ? {} : { annotations }) };
      await createObject(cli, ingressKind, { metadata, spec }, flags);
    });
}

/** Builds one rule per host and one TLS entry per Secret, each in order of first appearance. */
function parseRules(texts: readonly string[]): Pick<IngressSpec, "rules" | "tls"> {
  const rules = new Map<string, IngressRule>();
  const tls = new Map<string, IngressTls>();
  const tlsHosts = new Set<string>();
  for (const text of texts) {
    const match = /^([^/=,]*)(\/[^=,]*)=([^:=,/]+):([^:=,/]+)(?:,([^,]*))?$/.exec(text);
    if (match === null)
      throw new UsageError(`rule ${text} is invalid and should be in format host/path=svcname:svcport[,tls[=secret]]`);
    const [, host = "", path = "", service, port, tlsOption] = match;
    const rule = rules.get(host) ?? { ...(host === "" ? {} : { host }), http: { paths: [] } };
    rules.set(host, rule);
    rule.http?.paths.push({
      path: path.replace(/\*$/, ""),
      pathType: path.endsWith("*") ? "Prefix" : "Exact",
      backend: backendOf(service, port),
    });
    // The first rule that enables TLS for a host determines its Secret.
    if (tlsOption === undefined || host === "" || tlsHosts.has(host)) continue;
    tlsHosts.add(host);
    const secretName = tlsOption.split("=")[1] ?? "";
    const tlsEntry = tls.get(secretName) ?? { hosts: [], ...(secretName === "" ? {} : { secretName }) };
    tls.set(secretName, tlsEntry);
    tlsEntry.hosts?.push(host);
  }
  return {
    ...(rules.size === 0 ? {} : { rules: [...rules.values()] }),
    ...(tls.size === 0 ? {} : { tls: [...tls.values()] }),
  };
}

function backendOf(name = "", port = "") {
  return { service: { name, port: /^\d+$/.test(port) ? { number: Number(port) } : { name: port } } };
}
