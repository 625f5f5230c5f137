import type { ProtocolSwitch, WebSocketAccept } from "../../../env/http.ts";
import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";
import { commandMarkOf } from "../../../wherry_api/access/commands.ts";
import { webSocketTokenPrefix } from "../authentication.ts";
import { protobufType } from "../codec/negotiate.ts";
import type { HttpContext, HttpOptions } from "../options.ts";
import { isTrue, type ResourceRequest, serveResource } from "../resource_routes.ts";
import { closeWithError, jsonStatusProtocols, serveChannels, webSocketChannelProtocols } from "./channel_stream.ts";
import { serveLog } from "./pod_log.ts";
import { authorizeAndReadPod, chooseContainer, kubeletOf, type PodTarget } from "./pod_target.ts";
import {
  type Dial,
  halfClosingPortProtocol,
  portChannelProtocol,
  portStreamProtocol,
  servePortChannels,
  serveSpdyPortForward,
  tunnelProtocol,
} from "./port_forward.ts";
import { isSpdy, serveSpdyStreams, switchToSpdy } from "./spdy_streams.ts";
import { acceptChannels, logProtocols, streamBodyOverWebSocket, withBase64Variants } from "./websocket_text.ts";

/**
 * Upgrades an exec, attach, port-forward or log request to WebSocket or SPDY.
 *
 * If a WebSocket handshake is rejected, kubectl retries over SPDY and prints only the retry's error. The request is
 * therefore validated before any protocol is negotiated, so that both attempts report the real problem.
 */
export async function upgradePodStream(
  options: HttpOptions,
  resourceRequest: ResourceRequest,
): Promise<WebSocketAccept | ProtocolSwitch | Response> {
  const { request, url, path } = resourceRequest;
  const { subresource } = path;
  if (path.plural === "pods" && path.group === "" && subresource === "log") return upgradeLog(options, resourceRequest);
  const isStreamSubresource = subresource === "exec" || subresource === "attach" || subresource === "portforward";
  if (path.plural !== "pods" || path.group !== "" || !isStreamSubresource)
    throw badRequest(
      `Cannot upgrade ${url.pathname}: only watches, pods/exec, pods/attach, pods/portforward and pods/log are streams`,
    );
  const target = await authorizeAndReadPod(options, resourceRequest, "create");
  const { namespace, name, group, version, plural } = path;
  const connectRequest = {
    identity: resourceRequest.identity,
    resource: { group, version, plural },
    namespace,
    name,
    subresource,
  };
  if (subresource === "portforward") {
    const ports = url.searchParams.getAll("ports").flatMap((text) => text.split(",").map(Number));
    await options.core.connect({ ...connectRequest, options: { kind: "PodPortForwardOptions", ports } });
    return upgradePortForward(options, resourceRequest, target);
  }
  const container = chooseContainer(target, url.searchParams.get("container"));
  const flag = (name: string) => {
    const value = url.searchParams.get(name);
    return value !== null && isTrue(value);
  };
  const tty = flag("tty");
  // A TTY merges stderr into stdout.
  const requestedStreams = { stdin: flag("stdin"), stdout: flag("stdout"), stderr: flag("stderr") && !tty, tty };
  if (!requestedStreams.stdin && !requestedStreams.stdout && !requestedStreams.stderr)
    throw badRequest("you must specify at least 1 of stdin, stdout, stderr");
  const kubelet = kubeletOf(options, target);
  const streamRequest = { pod: target.ref, container, ...requestedStreams };
  const command = url.searchParams.getAll("command");
  if (subresource === "exec" && command.length === 0) throw badRequest("you must specify a command to execute");
  const protocol = isSpdy(request)
    ? undefined
    : negotiateProtocol(request, withBase64Variants(webSocketChannelProtocols));
  const kind = subresource === "exec" ? "PodExecOptions" : "PodAttachOptions";
  await options.core.connect({
    ...connectRequest,
    options: { kind, container, ...requestedStreams, ...(subresource === "exec" ? { command } : {}) },
  });
  const mark = commandMarkOf(resourceRequest.identity, target.ref.namespace);
  const open = () =>
    subresource === "exec"
      ? kubelet.exec({ ...streamRequest, command, ...(mark && { mark }) })
      : kubelet.attach(streamRequest);
  if (protocol === undefined)
    return switchToSpdy(request, jsonStatusProtocols, (connection) =>
      serveSpdyStreams(connection, open(), requestedStreams),
    );
  try {
    const stream = await open();
    return acceptChannels(protocol, (connection) => serveChannels(connection, stream, requestedStreams));
  } catch (error) {
    // Accept the handshake, and send the error on the error channel. If the handshake failed instead, kubectl would
    // retry over SPDY and print only the error of the retry.
    if (!(error instanceof StatusError)) throw error;
    return acceptChannels(protocol, (connection) => closeWithError(connection, error));
  }
}

/** Serves a watch with one event per frame. As in Kubernetes, the subprotocol does not affect the frames. */
export async function upgradeWatch(
  options: HttpContext,
  resourceRequest: ResourceRequest,
): Promise<WebSocketAccept | Response> {
  const [protocol = ""] = offeredProtocols(resourceRequest.request);
  const response = await serveResource(options, resourceRequest);
  if (!response.ok) return response;
  const isProtobuf = response.headers.get("content-type")?.startsWith(protobufType);
  // Strip the four-byte length prefix from each protobuf event, because a WebSocket message already has a length.
  return isProtobuf
    ? streamBodyOverWebSocket(response, protocol, "bytes", 4)
    : streamBodyOverWebSocket(response, protocol, "text");
}

/** Serves a log with one frame per chunk. */
async function upgradeLog(options: HttpOptions, resourceRequest: ResourceRequest): Promise<WebSocketAccept | Response> {
  const protocol = negotiateProtocol(resourceRequest.request, logProtocols);
  return streamBodyOverWebSocket(await serveLog(options, resourceRequest), protocol, "bytes");
}

function upgradePortForward(
  options: HttpOptions,
  { request, url }: ResourceRequest,
  target: PodTarget,
): WebSocketAccept | ProtocolSwitch {
  const kubelet = kubeletOf(options, target);
  const dial: Dial = (port) => {
    if (!Number.isInteger(port) || port < 1 || port > 65535)
      return Promise.reject(badRequest(`Cannot forward port ${port}: must be 1 to 65535`));
    return kubelet.portForward(target.ref, port);
  };
  if (isSpdy(request))
    return switchToSpdy(request, [portStreamProtocol], ({ input: messages, write: send, end: close }) =>
      serveSpdyPortForward({ messages, send, close }, dial),
    );
  const channelProtocols = withBase64Variants([portChannelProtocol, halfClosingPortProtocol, ""]);
  const protocol = negotiateProtocol(request, [tunnelProtocol, ...channelProtocols]);
  if (protocol === tunnelProtocol) return { protocol, serve: (connection) => serveSpdyPortForward(connection, dial) };
  const ports = url.searchParams.getAll("ports").flatMap((text) => text.split(",").map(Number));
  if (ports.length === 0 || ports.length > 32) throw badRequest("you must specify at least 1 and at most 32 ports");
  return acceptChannels(protocol, (connection) => servePortChannels(connection, ports, dial));
}

/**
 * Returns the WebSocket subprotocols that the client offers, or [""] if there are none. A subprotocol that carries a
 * bearer token is omitted. Throws 400 if the request is not a WebSocket upgrade.
 */
function offeredProtocols(request: Request): readonly string[] {
  if (!/^websocket$/i.test(request.headers.get("upgrade") ?? ""))
    throw badRequest(
      `Cannot upgrade to ${JSON.stringify(request.headers.get("upgrade"))}: this stream requires WebSocket or SPDY/3.1`,
    );
  const values = (request.headers.get("sec-websocket-protocol") ?? "").split(",").map((offer) => offer.trim());
  const offered = values.filter((offer) => offer !== "" && !offer.startsWith(webSocketTokenPrefix));
  return offered.length === 0 ? [""] : offered;
}

/** The first offered subprotocol that is supported. */
function negotiateProtocol(request: Request, supportedProtocols: readonly string[]): string {
  const offered = offeredProtocols(request);
  const agreed = offered.find((offer) => supportedProtocols.includes(offer));
  if (agreed === undefined)
    throw new StatusError(
      403,
      "Forbidden",
      `unable to upgrade: the subprotocols ${JSON.stringify(offered)} are not served, use one of ${supportedProtocols.filter(Boolean).join(", ")}`,
      {},
    );
  return agreed;
}
