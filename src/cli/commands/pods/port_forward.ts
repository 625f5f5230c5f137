import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readObject } from "../../../client/rest/object.ts";
import type { RawConnection } from "../../../env/http.ts";
import { describeError } from "../../../env/log.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { findPod } from "../../objects/pod_owner.ts";
import { parsePodTarget } from "../../objects/resource_args.ts";
import { type ForwardedPort, parseForwardedPort } from "../../streams/forwarded_ports.ts";
import { portProtocols, streamPort } from "../../streams/port_stream.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Forward local ports to a pod until you press Ctrl-C")
    .argument("[target]", "Pod name, or TYPE/NAME such as deployment/web or service/web")
    .argument("[port...]", "LOCAL:REMOTE, PORT for the same port on both sides, or :REMOTE for any free local port")
    .option("--address <addresses>", "Addresses to listen on (default: localhost)", collect)
    .addHelpText("after", "\nExample:\n  wherry port-forward service/web 8080:80")
    .action(async (target, portSpecs, flags) => {
      if (target === undefined || portSpecs.length === 0)
        throw new UsageError("TYPE/NAME and list of ports are required for port-forward");
      const session = await cli.session();
      const { kind, name } = parsePodTarget(cli.kinds, target, "port-forward");
      const service =
        kind === serviceKind ? await readObject(session.api, serviceKind, session.namespace, name) : undefined;
      const pod = await findPod(cli.kinds, session, target, "port-forward");
      const ports = portSpecs.map((spec) => parseForwardedPort(spec, pod, service));
      if (pod.status.phase !== "Running")
        throw new Error(`unable to forward port because pod is not running. Current status=${pod.status.phase}`);
      const path = resourcePath(podKind, pod.metadata.namespace, pod.metadata.name, "portforward");
      await new Promise<never>((_, reject) => {
        const forward = async (connection: RawConnection, { local, remote }: ForwardedPort) => {
          await cli.print(`Handling connection for ${local}`);
          try {
            const stream = await session.api.webSocket(path, [["ports", String(remote)]], portProtocols);
            await streamPort(connection, stream);
          } catch (error) {
            connection.close();
            await cli.warn(`error: an error occurred forwarding ${local} -> ${remote}: ${describeError(error)}`);
            if (isNotFound(error)) reject(new Error("lost connection to pod"));
          }
        };
        listen(cli, ports, flags.address, forward).catch(reject);
      });
    });
}

/** Listens on every given address. "localhost" means 127.0.0.1 and, if available, ::1. */
async function listen(
  cli: Cli,
  ports: readonly ForwardedPort[],
  addresses: readonly string[] = ["localhost"],
  forward: (connection: RawConnection, port: ForwardedPort) => Promise<void>,
): Promise<void> {
  const hosts = new Set(
    addresses
      .flatMap((text) => text.split(","))
      .flatMap((host) => (host === "localhost" ? ["127.0.0.1", "::1"] : [host])),
  );
  for (const requestedPort of ports) {
    let { local } = requestedPort;
    const failures: string[] = [];
    for (const host of hosts) {
      try {
        const accept = (connection: RawConnection) => void forward(connection, { ...requestedPort, local });
        ({ port: local } = await cli.env.tcpServer.listen(host, local, accept));
        await cli.print(
          `Forwarding from ${host.includes(":") ? `[${host}]` : host}:${local} -> ${requestedPort.remote}`,
        );
      } catch (error) {
        failures.push(describeError(error));
      }
    }
    if (failures.length === hosts.size)
      throw new Error(`unable to listen on port ${requestedPort.local}: ${failures.join("; ")}`);
  }
}
