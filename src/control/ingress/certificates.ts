/** Issues and renews the certificates that Ingresses request by annotation. See acme/DESIGN.md. */

import { type ControllerOptions, runController } from "../../client/controller.ts";
import { Pace } from "../../client/pace.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { sleepUntilNextTick } from "../../env/clock.ts";
import type { ServedCertificate } from "../../ingress/certificates.ts";
import { createServingCheck } from "../../ingress/ingress_classes.ts";
import { OnDemandSecretWatcher } from "../../ingress/on_demand_watcher.ts";
import { ingressesOverRouteLimit } from "../../ingress/owners/namespace_limits.ts";
import { ObservedHosts } from "../../ingress/owners/observed_hosts.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { dnsZonesSecret } from "../../wherry_api/networking/dns_zones.ts";
import { relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { readRelay } from "../../wherry_api/networking/relay_config.ts";
import { internalCaConfigMap, type TlsMode } from "../../wherry_api/networking/tls_annotation.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import { AcmeIssuer, type AcmeOptions } from "./acme/acme_issuer.ts";
import { challengeNodes } from "./acme/http_challenges.ts";
import { CaConstraintError } from "./ca_constraints.ts";
import { CertificateEvents, eventRepeatMs } from "./certificate_events.ts";
import {
  type CertificateSpec,
  certificateSpecs,
  hasInterimCertificate,
  interimDueAtMs,
  secretState,
  uncoveredHosts,
} from "./certificate_plan.ts";
import { storeCertificate } from "./certificate_secrets.ts";
import { isOutsideConstraints, issueFromInternalCa, wasIssuedAhead } from "./internal_ca.ts";
import { readSecret } from "./secret_data.ts";

export type CertificateOptions = AcmeOptions;

/** Timers do not follow the wall clock, so renewal times are recomputed this often, and when the clock jumps. */
const resyncMs = 6 * 3_600_000;
const clockCheckMs = 30_000;
const concurrentOrders = 8;
/** Each write to a Secret triggers a reconcile, so without a limit a Secret that never becomes valid causes a loop. */
const minReissueMs = 60_000;

export async function runCertificates(
  context: ControlContext & { readonly certificates: CertificateOptions },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, certificates: acmeOptions } = context;
  const classes = informers.of(ingressClassKind);
  const nodes = informers.of(nodeKind);
  const configMaps = informers.of(configMapKind);
  const network = {
    nodes: () => challengeNodes(nodes.list()),
    relay: () => readRelay(configMaps.get(relayConfigMap.namespace, relayConfigMap.name)),
  };
  const isRelayed = (host: string) => network.relay().published.domains.some(({ domain }) => domain === host);
  const events = new CertificateEvents(eventRecorder(context, "certificates"), context, isRelayed);
  const acme = new AcmeIssuer(context, acmeOptions, events, network, signal);
  // Each TLS mode has its own queue, so that an unresponsive ACME CA ("auto") does not delay certificates from the
  // internal CA.
  const queues: Record<TlsMode, WorkQueue> = { auto: new WorkQueue(clock), internal: new WorkQueue(clock) };

  let specs = new Map<string, CertificateSpec>();
  /** When the internal CA issued each recent certificate, by its Secret and hosts. */
  const issuedAtMs = new Map<string, number>();
  let isSynced = false;
  const planAll = () => {
    const servingReasonOf = createServingCheck(classes.list());
    const servedIngresses = hostOwnership.ingresses().filter((ingress) => servingReasonOf(ingress) !== undefined);
    const oversized = ingressesOverRouteLimit(servedIngresses);
    specs = certificateSpecs(
      servedIngresses.filter((ingress) => !oversized.has(ingress)),
      hostOwnership.owners(),
    );
    for (const [key, { mode, namespace, secretName }] of specs) {
      // The result of `get` is not needed. The call starts a watch on the Secret, so that a new certificate is issued
      // as soon as the Secret is deleted.
      secrets.get(namespace, secretName);
      if (mode === "auto") secrets.get(dnsZonesSecret.namespace, dnsZonesSecret.name);
      queues[mode].add(key);
    }
    secrets.unwatchUnused();
  };
  const pace = new Pace(clock, signal);
  const enqueueAll = () => {
    // Wait for the caches to sync. Until then, a hostname that belongs to another namespace could look unclaimed.
    if (isSynced) pace.run(planAll);
  };
  const secrets = new OnDemandSecretWatcher(context, enqueueAll, signal);
  const hostOwnership = new ObservedHosts(informers, (change) =>
    change === "openAddition" ? pace.defer(enqueueAll) : enqueueAll(),
  );
  const hostsSynced = hostOwnership.synced.then(() => {
    isSynced = true;
    enqueueAll();
  });
  nodes.on({
    add: enqueueAll,
    update: (node, old) => !jsonEqual(challengeNodes([node]), challengeNodes([old])) && enqueueAll(),
    delete: enqueueAll,
  });

  const enqueueIfRelay = ({ metadata }: { readonly metadata: Pick<ObjectMeta, "namespace" | "name"> }) =>
    metadata.namespace === relayConfigMap.namespace && metadata.name === relayConfigMap.name && enqueueAll();
  configMaps.on({ add: enqueueIfRelay, update: enqueueIfRelay, delete: enqueueIfRelay });

  /** Returns the time until the next reconcile. */
  const issueInternally = async (spec: CertificateSpec, hasSecret: boolean, current: ServedCertificate | undefined) => {
    for (const [key, atMs] of issuedAtMs) if (clock.monotonicMs() - atMs >= minReissueMs) issuedAtMs.delete(key);
    const issueKey = `${spec.namespace}/${spec.secretName} ${spec.hosts.join()}`;
    if (hasSecret && issuedAtMs.has(issueKey)) {
      const message = `Secret ${spec.secretName} does not hold the certificate that Wherry has just stored. Wherry tries again every minute. If another controller or a webhook changes the Secret, use another secretName`;
      events.reportState(spec, "Warning", "CertificateFailed", message);
      return minReissueMs;
    }
    const nowMs = clock.now();
    const notYetValid = current && current.notBeforeMs > nowMs ? current : undefined;
    try {
      const pair = await issueFromInternalCa(client, acmeOptions.pki, spec.hosts, nowMs, notYetValid);
      await storeCertificate(client, { ...spec, mode: "internal" }, pair, acmeOptions.directoryUrl);
    } catch (error) {
      if (!(error instanceof CaConstraintError)) throw error;
      events.reportState({ ...spec, mode: "internal" }, "Warning", "CertificateFailed", error.message);
      return eventRepeatMs;
    }
    issuedAtMs.set(issueKey, clock.monotonicMs());
    const { namespace, name } = internalCaConfigMap;
    events.reportIssued(
      spec,
      `for ${spec.hosts.join(", ")}; clients must trust the CA in ConfigMap ${namespace}/${name}, key ca.crt`,
    );
    return 1000;
  };

  /** Issues or renews one certificate if needed. Returns the time until the next reconcile. */
  const sync = async (spec: CertificateSpec): Promise<number> => {
    const secret = await readSecret(client, { namespace: spec.namespace, name: spec.secretName });
    const state = secretState(secret, spec, acmeOptions.directoryUrl);
    // "other" means that Wherry must not write the Secret. "user" (below) means that the Secret was created by hand,
    // and that Wherry takes it over when it needs renewal.
    if (state.owner === "other") {
      const message = `Secret ${spec.secretName} ${state.reason}, so Wherry does not renew it. Delete the Secret or use another secretName to have a certificate issued`;
      events.reportState(spec, "Warning", "CertificateNotManaged", message);
      return eventRepeatMs;
    }
    const untilRenewalMs = state.renewAtMs - clock.now();
    const isUpToDate = untilRenewalMs > 0 && uncoveredHosts(state.current, spec.hosts).length === 0;
    if (state.owner === "user" && isUpToDate) {
      const date = new Date(state.renewAtMs).toISOString().slice(0, 10);
      const message = `Secret ${spec.secretName} was not issued by Wherry. Its certificate is served until Wherry replaces it on ${date}. Delete the Secret to replace it now`;
      events.reportState(spec, "Normal", "CertificateKept", message);
      return Math.min(untilRenewalMs, eventRepeatMs);
    }
    if (hasInterimCertificate(spec)) {
      const untilInterimMs = interimDueAtMs(secret, state.current, spec.hosts) - clock.now();
      if (untilInterimMs <= 0) return issueInternally(spec, secret !== undefined, state.current);
      return Math.min(untilInterimMs, await acme.sync(spec, secret, state));
    }
    if (spec.mode === "auto") return acme.sync(spec, secret, state);
    const isRejected = async () =>
      (await wasIssuedAhead(client, acmeOptions.pki, state.current, clock.now())) ||
      isOutsideConstraints(client, acmeOptions.pki, spec.hosts);
    if (isUpToDate && !(await isRejected())) return untilRenewalMs;
    return issueInternally(spec, secret !== undefined, state.current);
  };

  const synced = [hostsSynced, nodes.synced, configMaps.synced];
  const run = (mode: TlsMode, name: string, workers: number) => {
    const reconcile: ControllerOptions["reconcile"] = async (key) => {
      const spec = specs.get(key);
      if (spec?.mode !== mode || spec.hosts.length === 0) return;
      return { requeueAfterMs: Math.max(1000, Math.min(await sync(spec), resyncMs)) };
    };
    return runController({ ...context, name, queue: queues[mode], synced, reconcile, workers }, signal);
  };
  const followClock = async () => {
    const offsetMs = () => clock.now() - clock.monotonicMs();
    while (!signal.aborted) {
      const beforeMs = offsetMs();
      await sleepUntilNextTick(clock, clockCheckMs, signal);
      if (!signal.aborted && Math.abs(offsetMs() - beforeMs) > clockCheckMs) enqueueAll();
    }
  };
  await Promise.all([
    run("auto", "certificates", concurrentOrders),
    run("internal", "internal-certificates", 1),
    followClock(),
  ]);
}
