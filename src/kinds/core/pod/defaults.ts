import { formatQuantity, milliValue, tryParseQuantity } from "../../machinery/quantity.ts";
import type { ObjectFieldSelector } from "../reference.ts";
import type { Container, EphemeralContainer, Lifecycle, Probe } from "./container.ts";
import { defaultPullPolicy } from "./image.ts";
import type { PodSpec, PodTemplateSpec } from "./spec.ts";
import { applyVolumeDefaults } from "./volume_defaults.ts";

/** Applies a Pod's defaults: those shared with pod templates, plus those that Kubernetes applies only to Pods. */
export function defaultPod(pod: { spec?: PodSpec | undefined }): void {
  pod.spec ??= { containers: [] };
  const { spec } = pod;
  for (const container of [...spec.containers, ...(spec.initContainers ?? [])]) defaultRequestsToLimits(container);
  if ((spec.terminationGracePeriodSeconds ?? 0) < 0) spec.terminationGracePeriodSeconds = 1;
  spec.enableServiceLinks ??= true;
  if (spec.hostNetwork === true)
    for (const { ports = [] } of [...spec.containers, ...(spec.initContainers ?? [])])
      for (const port of ports) port.hostPort ||= port.containerPort;
  defaultPodSpec(spec);
}

export function setPodTemplateDefaults(template: PodTemplateSpec): void {
  template.spec ??= { containers: [] };
  defaultPodSpec(template.spec);
}

function defaultPodSpec(spec: PodSpec): void {
  spec.restartPolicy ||= "Always";
  spec.dnsPolicy ||= "ClusterFirst";
  spec.securityContext ??= {};
  spec.terminationGracePeriodSeconds ??= 30;
  spec.schedulerName ||= "default-scheduler";
  // Keep the deprecated `serviceAccount` field in sync.
  const account = spec.serviceAccountName || spec.serviceAccount;
  if (account) {
    spec.serviceAccountName = account;
    spec.serviceAccount = account;
  }
  roundUpToMilli(spec.overhead);
  roundUpToMilli(spec.resources?.limits);
  roundUpToMilli(spec.resources?.requests);
  for (const volume of spec.volumes ?? []) applyVolumeDefaults(volume);
  for (const container of spec.containers) defaultContainer(container);
  for (const container of spec.initContainers ?? []) defaultContainer(container);
  for (const container of spec.ephemeralContainers ?? []) defaultContainer(container);
}

function defaultContainer(container: Container | EphemeralContainer): void {
  container.imagePullPolicy ||= defaultPullPolicy(container.image ?? "");
  container.terminationMessagePath ||= "/dev/termination-log";
  container.terminationMessagePolicy ||= "File";
  // Always set `resources`, because Kubernetes serializes the field even if it is empty (it is not a pointer in Go).
  container.resources ??= {};
  roundUpToMilli(container.resources.limits);
  roundUpToMilli(container.resources.requests);
  for (const port of container.ports ?? []) port.protocol ||= "TCP";
  for (const { valueFrom } of container.env ?? []) {
    if (valueFrom?.fieldRef !== undefined) defaultFieldRef(valueFrom.fieldRef);
    if (valueFrom?.resourceFieldRef !== undefined) valueFrom.resourceFieldRef.divisor ??= "0";
  }
  for (const probe of [container.livenessProbe, container.readinessProbe, container.startupProbe])
    if (probe !== undefined) defaultProbe(probe);
  if (container.lifecycle !== undefined) defaultLifecycle(container.lifecycle);
}

export function defaultFieldRef(reference: ObjectFieldSelector): void {
  reference.apiVersion ||= "v1";
}

function defaultProbe(probe: Probe): void {
  probe.timeoutSeconds ||= 1;
  probe.periodSeconds ||= 10;
  probe.successThreshold ||= 1;
  probe.failureThreshold ||= 3;
  if (probe.grpc !== undefined) probe.grpc.service ??= "";
  if (probe.httpGet !== undefined) defaultHttpGet(probe.httpGet);
}

function defaultLifecycle({ postStart, preStop }: Lifecycle): void {
  for (const handler of [postStart, preStop]) if (handler?.httpGet !== undefined) defaultHttpGet(handler.httpGet);
}

function defaultHttpGet(action: NonNullable<Probe["httpGet"]>): void {
  action.path ||= "/";
  action.scheme ||= "HTTP";
}

/** Defaults each missing resource request to the corresponding limit. */
function defaultRequestsToLimits(container: Container): void {
  const limits = container.resources?.limits;
  if (container.resources === undefined || limits === undefined || Object.keys(limits).length === 0) return;
  container.resources.requests = { ...limits, ...container.resources.requests };
}

/** Rounds quantities up to milli-units. */
export function roundUpToMilli(resources: Record<string, string> | undefined): void {
  for (const [name, text] of Object.entries(resources ?? {})) {
    if (!/[nu]$/.test(text)) continue;
    const quantity = tryParseQuantity(text);
    if (resources === undefined || quantity === undefined) continue;
    resources[name] = formatQuantity({ nanos: BigInt(milliValue(quantity)) * 1_000_000n, format: quantity.format });
  }
}
