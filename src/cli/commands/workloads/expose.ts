import { Command, Option } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../../client/rest/object.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { firstDifference } from "../../../kinds/machinery/equality.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { exposedService } from "../../../wherry_api/networking/exposed_service.ts";
import { tlsModes } from "../../../wherry_api/networking/tls_annotation.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { dryRunOption, outputOption, parseInteger } from "../../flags.ts";
import { parseLabels } from "../../key_value_args.ts";
import { createObject } from "../../objects/create.ts";
import {
  chooseHttpPort,
  exposeHost,
  portsOfComposeImage,
  refuseUnprotectedHost,
  releaseWebPorts,
  resolveExposeTarget,
} from "../../objects/expose_host.ts";
import { podSpecOf, selectorOf } from "../../objects/pod_owner.ts";
import { parseObjectRef } from "../../objects/resource_args.ts";
import { portOrName } from "../../objects/service_ports.ts";

interface ExposedPort {
  readonly port: number;
  readonly protocol: string;
}

export function define(cli: Cli) {
  return new Command()
    .description("Create a Service for a pod, Deployment, ReplicaSet or Service. With --host, also create an Ingress")
    .argument("<target...>", "TYPE NAME or TYPE/NAME; with --host, the NAME of a Service or Deployment is enough")
    .option("--port <port>", "Port of the Service (default: the containers' ports)", parseInteger)
    .option("--target-port <port>", "Port number or name on the pods (default: same as --port)")
    .option("--protocol <protocol>", "Protocol: TCP, UDP or SCTP (default: the declared port's protocol, or TCP)")
    .option("--name <name>", "Name of the Service (default: the object's name)")
    .addOption(
      new Option("--type <type>", "Service type (default: ClusterIP)").choices([
        "ClusterIP",
        "NodePort",
        "LoadBalancer",
      ]),
    )
    .option("--selector <labels>", "Label selector for the pods (default: the object's selector)")
    .option("-l, --labels <labels>", "Labels of the Service (default: the object's labels)")
    .option("--cluster-ip <ip>", 'Cluster IP, or "None" for a headless Service')
    .option("--session-affinity <kind>", "Session affinity: None or ClientIP")
    .option("--host <name>", "Create an Ingress that routes this hostname to the Service")
    .addOption(
      new Option(
        "--tls <issuer>",
        "With --host, the certificate issuer: auto (a public CA) or internal (the cluster's CA). Also applies to a host that is already exposed",
      ).choices(tlsModes),
    )
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      `
Examples:
  wherry expose deployment web --port=8080 --target-port=80
  wherry expose web --host shop.example.com --tls auto`,
    )
    .action(async (args, flags) => {
      const { api, namespace } = await cli.session();
      if (flags.host === undefined && flags.tls !== undefined) throw new UsageError("--tls needs --host");
      const targetArgs = flags.host === undefined ? args : await resolveExposeTarget(api, namespace, args);
      const { kind, name } = parseObjectRef(cli.kinds, targetArgs, "expose");
      const object = anyObject(await api.json({ method: "GET", path: resourcePath(kind, namespace, name) }));
      if (flags.host !== undefined) await refuseUnprotectedHost(cli, object, flags.host);
      if (flags.host !== undefined && object.kind === "Service") {
        await exposeHost(cli, object, flags.host, flags);
        return;
      }
      const selector = flags.selector === undefined ? selectorOf(object) : parseLabels(flags.selector);
      if (selector === undefined)
        throw new UsageError(`cannot expose a ${kind.kind}: expose a Pod, Deployment, ReplicaSet or Service`);
      if (Object.keys(selector).length === 0)
        throw new UsageError(
          `couldn't retrieve selectors via --selector flag or introspection: the ${kind.singular} has no labels and cannot be exposed`,
        );
      const declared = exposedPorts(object, flags.port, flags.protocol);
      const ports = declared.length > 0 ? declared : await portsOfComposeImage(cli, object);
      if (ports.length === 0) throw new UsageError("couldn't find port via --port flag or introspection: give --port");
      // Fail before creating anything if it is unclear which port the Ingress should route to. `chooseHttpPort` throws
      // in that case.
      if (flags.host !== undefined) chooseHttpPort(`${kind.kind} ${name}`, ports, flags.port);
      const parsedTargetPort = flags.targetPort === undefined ? undefined : portOrName(flags.targetPort);
      const labels = flags.labels === undefined ? object.metadata?.labels : parseLabels(flags.labels);
      const isComposeService = selector[composeProjectLabel] !== undefined;
      if (flags.host !== undefined && (flags.tls !== undefined || isComposeService) && flags.dryRun !== "client") {
        // Reuse an existing Service with the same selector, unless a flag such as --type sets a field of the Service.
        const { targetPort, protocol, type, clusterIp, sessionAffinity } = flags;
        const serviceFlagValues = [targetPort, protocol, type, clusterIp, sessionAffinity, flags.labels];
        const existing = serviceFlagValues.every((setting) => setting === undefined)
          ? await findObject(api, resourcePath(serviceKind, namespace, flags.name ?? name))
          : undefined;
        if (existing !== undefined && firstDifference(selectorOf(existing), selector, "") === undefined)
          return exposeHost(cli, existing, flags.host, flags);
      }
      const { metadata, spec } = exposedService({
        name: flags.name ?? name,
        labels,
        selector,
        ports,
        targetPort: parsedTargetPort,
      });
      const service = await createObject(
        cli,
        serviceKind,
        {
          metadata,
          spec: {
            ...spec,
            ...(flags.type === undefined ? {} : { type: flags.type }),
            ...(flags.clusterIp === undefined ? {} : { clusterIP: flags.clusterIp }),
            ...(flags.sessionAffinity === undefined ? {} : { sessionAffinity: flags.sessionAffinity }),
          },
        },
        flags,
        { operation: "exposed", fieldManager: "kubectl-expose" },
      ).catch(async (error: unknown) => {
        // A repeated command fails on the Service that it has created.
        if (flags.host !== undefined) await releaseWebPorts(cli, flags.name ?? name, flags.host, flags);
        throw error;
      });
      if (flags.host !== undefined) await exposeHost(cli, service, flags.host, flags);
    });
}

function exposedPorts(object: AnyObject, port: number | undefined, protocol: string | undefined): ExposedPort[] {
  const declared: ExposedPort[] =
    object.kind === "Service"
      ? // Safe cast: the server has validated the Service's ports.
        ((object.spec as { ports?: ExposedPort[] } | undefined)?.ports ?? [])
      : (podSpecOf(object)?.containers ?? []).flatMap((container) =>
          (container.ports ?? []).map((p) => ({ port: p.containerPort, protocol: p.protocol ?? "TCP" })),
        );
  if (port === undefined) return declared.map((p) => ({ port: p.port, protocol: protocol ?? p.protocol }));
  const declaredProtocol = declared.find((p) => p.port === port)?.protocol;
  return [{ port, protocol: protocol ?? declaredProtocol ?? "TCP" }];
}
