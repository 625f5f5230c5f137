/**
 * Looks up a Service's endpoints with the API server's own identity, so the client needs no permission to read them.
 */
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { ApiCore } from "../../core.ts";
import { arrayAt, recordAt, stringAt } from "../codec/json_value.ts";

/** Reads Nodes, and the objects of one namespace. */
export class ObjectReader {
  readonly #core: ApiCore;
  readonly #namespace: string;

  constructor(core: ApiCore, namespace: string) {
    this.#core = core;
    this.#namespace = namespace;
  }

  async get(group: string, plural: string, name: string): Promise<unknown> {
    return this.#call("get", group, plural, { name, query: {} });
  }

  async list(group: string, plural: string, labelSelector: string): Promise<readonly unknown[]> {
    return arrayAt(await this.#call("list", group, plural, { query: { labelSelector } }), "items");
  }

  async #call(
    verb: "get" | "list",
    group: string,
    plural: string,
    nameAndQuery: { readonly name?: string; readonly query: Readonly<Record<string, string>> },
  ): Promise<unknown> {
    const { object } = await this.#core.call({
      identity: { name: "system:apiserver", groups: ["system:masters"] },
      verb,
      resource: { group, version: "v1", plural },
      ...(plural === "nodes" ? {} : { namespace: this.#namespace }),
      ...nameAndQuery,
    });
    return object;
  }
}

export class NoServicePortError extends StatusError {
  constructor(service: string, port: string) {
    super(503, "ServiceUnavailable", `no service port ${port} found for service ${JSON.stringify(service)}`);
  }
}

export interface ServiceEndpoint {
  readonly address: string;
  readonly port: string;
  /** The pod name from the endpoint's targetRef. The caller must check that this pod really has `address`. */
  readonly podName: string | undefined;
}

/**
 * Returns the ready endpoints of a Service port. To spread the load, the list starts at a random endpoint, chosen by
 * `randomFraction` (0 to 1). `port` is a port number, a port name, or "" for the unnamed port. Throws
 * NoServicePortError if `port` is a number that the Service does not expose.
 */
export async function serviceEndpoints(
  reader: ObjectReader,
  name: string,
  port: string,
  randomFraction: number,
): Promise<ServiceEndpoint[]> {
  const service = await reader.get("", "services", name);
  let portName = port;
  if (/^\d+$/.test(port)) {
    const servicePort = arrayAt(recordAt(service, "spec"), "ports").find((each) => portNumberOf(each) === port);
    if (!servicePort) throw new NoServicePortError(name, port);
    portName = stringAt(servicePort, "name");
  }
  const slices = await reader.list("discovery.k8s.io", "endpointslices", `kubernetes.io/service-name=${name}`);
  const ready = slices.flatMap((slice) => {
    const slicePort = arrayAt(slice, "ports").find((each) => stringAt(each, "name") === portName);
    if (!slicePort) return [];
    return arrayAt(slice, "endpoints").flatMap((endpoint) => {
      const [address] = arrayAt(endpoint, "addresses");
      if (recordAt(endpoint, "conditions").ready === false || typeof address !== "string") return [];
      const targetRef = recordAt(endpoint, "targetRef");
      const podName = stringAt(targetRef, "kind") === "Pod" ? stringAt(targetRef, "name") : undefined;
      return [{ address, port: portNumberOf(slicePort), podName }];
    });
  });
  const from = Math.floor(randomFraction * ready.length);
  return [...ready.slice(from), ...ready.slice(0, from)];
}

function portNumberOf(port: unknown): string {
  const number = recordAt({ port }, "port").port;
  return typeof number === "number" ? String(number) : "";
}

export function noEndpointsError(service: string): StatusError {
  return unavailableError(`no endpoints available for service ${JSON.stringify(service)}`);
}

function unavailableError(message: string): StatusError {
  return new StatusError(503, "ServiceUnavailable", message);
}
