import { containerWaitingMessage } from "../../../kinds/core/pod/waiting_container.ts";
import { badRequest, invalid, isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import { isRunContainer } from "../../../wherry_api/access/runs.ts";
import type { LogRequest } from "../../../wherry_api/node/kubelet_request_handler.ts";
import { hidesValuesFrom } from "../../rbac/hidden_values.ts";
import { arrayAt, recordAt, stringAt } from "../codec/json_value.ts";
import type { HttpOptions } from "../options.ts";
import { isTrue, type ResourceRequest } from "../resource_routes.ts";
import { textResponse } from "../respond.ts";
import { authorizeAndReadPod, chooseContainer, kubeletOf, type PodTarget } from "./pod_target.ts";
import { pullStream } from "./pull_stream.ts";

/** Serves GET pods/log as streamed text. */
export async function serveLog(options: HttpOptions, resource: ResourceRequest): Promise<Response> {
  const target = await authorizeAndReadPod(options, resource, "get");
  const reader = { identity: resource.identity, namespace: target.ref.namespace };
  const parameters = resource.url.searchParams;
  const container = chooseContainer(target, parameters.get("container"));
  if (isRunContainer(target.pod, container) && hidesValuesFrom(options.authorizer, reader)) {
    const message = `the container ${container} of ${target.ref.name} was started with run or debug, so its output may show variables. Ask an admin for the role deploy`;
    throw new StatusError(403, "Forbidden", message, {});
  }
  const request: LogRequest = { pod: target.ref, container, ...logOptions(target.ref.name, parameters) };
  // An unscheduled pod has an empty log.
  if (target.nodeName === "") return textResponse(200, "");

  const abortController = new AbortController();
  const onAbort = () => abortController.abort();
  resource.request.signal.addEventListener("abort", onAbort, { once: true });
  let chunks: AsyncIterator<Uint8Array>;
  try {
    const log = await kubeletOf(options, target).logs(request, abortController.signal);
    chunks = log[Symbol.asyncIterator]();
  } catch (error) {
    resource.request.signal.removeEventListener("abort", onAbort);
    throw isNotFound(error) ? (missingLogError(target, container, request.previous) ?? error) : error;
  }
  const release = () => {
    resource.request.signal.removeEventListener("abort", onAbort);
    abortController.abort();
  };
  const body = pullStream<Uint8Array>({ source: chunks, encode: (chunk) => chunk, release });
  return new Response(body, { status: 200, headers: { "content-type": "text/plain; charset=utf-8" } });
}

type LogOptions = Omit<LogRequest, "pod" | "container">;

function logOptions(pod: string, parameters: URLSearchParams): LogOptions {
  const integerParameter = (name: string, min: number): number | undefined => {
    const text = parameters.get(name);
    if (text === null || text === "") return undefined;
    const value = Number(text);
    if (!Number.isInteger(value))
      throw badRequest(`Cannot read query parameter ${name}: ${JSON.stringify(text)} is not an integer`);
    if (value < min)
      throw invalid({ group: "", kind: "PodLogOptions" }, pod, [
        {
          reason: "FieldValueInvalid",
          field: name,
          message: `Invalid value: ${value}: must be greater than ${min === 0 ? "or equal to 0" : "0"}`,
        },
      ]);
    return value;
  };
  const tailLines = integerParameter("tailLines", 0);
  const limitBytes = integerParameter("limitBytes", 1);
  const sinceSeconds = integerParameter("sinceSeconds", 1);
  const sinceTime = parameters.get("sinceTime") ?? "";
  const stream = parameters.get("stream") ?? "";
  if (sinceTime !== "" && Number.isNaN(Date.parse(sinceTime)))
    throw badRequest(`Cannot read query parameter sinceTime: ${JSON.stringify(sinceTime)} is not an RFC 3339 time`);
  if (sinceTime !== "" && sinceSeconds !== undefined)
    throw invalid({ group: "", kind: "PodLogOptions" }, pod, [
      {
        reason: "FieldValueForbidden",
        field: "",
        message: "Forbidden: at most one of `sinceTime` or `sinceSeconds` may be specified",
      },
    ]);
  if (stream !== "" && stream !== "All" && stream !== "Stdout" && stream !== "Stderr")
    throw invalid({ group: "", kind: "PodLogOptions" }, pod, [
      {
        reason: "FieldValueNotSupported",
        field: "stream",
        message: `Unsupported value: ${JSON.stringify(stream)}: supported values: "All", "Stderr", "Stdout"`,
      },
    ]);
  return {
    follow: booleanParameter(parameters, "follow"),
    previous: booleanParameter(parameters, "previous"),
    timestamps: booleanParameter(parameters, "timestamps"),
    ...(tailLines === undefined ? {} : { tailLines }),
    ...(limitBytes === undefined ? {} : { limitBytes }),
    ...(sinceSeconds === undefined ? {} : { sinceSeconds }),
    ...(sinceTime === "" ? {} : { sinceTime }),
    ...(stream === "All" || stream === "Stdout" || stream === "Stderr" ? { stream } : {}),
  };
}

function booleanParameter(parameters: URLSearchParams, name: string): boolean {
  const value = parameters.get(name);
  return value !== null && isTrue(value);
}

/**
 * Returns an error that explains why a container has no log, based on the pod's status. The messages match the
 * Kubernetes kubelet's.
 */
function missingLogError(target: PodTarget, container: string, previous: boolean): StatusError | undefined {
  const status = recordAt(target.pod, "status");
  const containerStatus = ["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"]
    .flatMap((key) => arrayAt(status, key))
    .find((one) => stringAt(one, "name") === container);
  const pod = target.ref.name;
  if (previous) return badRequest(`previous terminated container "${container}" in pod "${pod}" not found`);
  const waiting = recordAt(containerStatus, "state").waiting;
  return isRecord(waiting)
    ? badRequest(containerWaitingMessage(container, pod, stringAt(waiting, "reason")))
    : undefined;
}
