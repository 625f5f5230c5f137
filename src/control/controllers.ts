import type { Client } from "../client/client.ts";
import type { ControllerMetrics } from "../client/controller_meters.ts";
import { Informers } from "../client/informers.ts";
import type { Clock } from "../env/clock.ts";
import type { Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import { allKinds } from "../kinds/all.ts";
import { KindRegistry } from "../kinds/registry.ts";
import { type CertificateAuthority, runCertificateSigning } from "./access/certificate_signing.ts";
import { runClusterRoleAggregation } from "./access/cluster_role_aggregation.ts";
import { runPodCertificateCleaner } from "./access/pod_certificate_cleaner.ts";
import { runServiceAccountController } from "./access/service_account.ts";
import { type IssueSecretToken, runTokenSecretController } from "./access/token_secrets.ts";
import { runTrustBundlePublisher } from "./access/trust_bundle_publisher.ts";
import { runAutoscalerController } from "./autoscaling/horizontal_pod_autoscaler.ts";
import type { ExtensionApiReader } from "./autoscaling/metrics.ts";
import type { ControlContext, DeletionHooks } from "./context.ts";
import { runDisruptionController } from "./disruption/disruption.ts";
import { runStaleDisruptionController } from "./disruption/stale_disruption.ts";
import { type ApiServiceContext, runApiServiceController } from "./extensions/api_service.ts";
import { runCustomResourceDefinitions } from "./extensions/custom_resource_definitions.ts";
import { runFlowControlController } from "./extensions/flow_control.ts";
import { runStorageMigrations } from "./extensions/storage_migration.ts";
import { type CertificateOptions, runCertificates } from "./ingress/certificates.ts";
import { HttpPorts } from "./ingress/http_ports.ts";
import { runIngressController } from "./ingress/ingress_controller.ts";
import { runNodeIpamController } from "./nodes/node_ipam.ts";
import { runNodeLifecycleController } from "./nodes/node_lifecycle.ts";
import { runPodGarbageCollector } from "./nodes/pod_gc.ts";
import { runTaintEvictionController } from "./nodes/taint_eviction.ts";
import { runGarbageCollector } from "./objects/garbage_collector.ts";
import { runNamespaceController } from "./objects/namespace.ts";
import { runResourceClaimController } from "./objects/resource_claims.ts";
import { runResourceQuotaController } from "./objects/resource_quota.ts";
import { runAddressLeases } from "./services/address_leases.ts";
import { runClusterDnsController } from "./services/cluster_dns.ts";
import { runEndpointSliceController } from "./services/endpoint_slice.ts";
import { runEndpointSliceMirroring } from "./services/endpoint_slice_mirroring.ts";
import { runEndpointsController } from "./services/endpoints.ts";
import { type LoadBalancerOptions, runLoadBalancerController } from "./services/load_balancer.ts";
import { runProtectedPortsController } from "./services/protected_ports.ts";
import { runServiceCidrController } from "./services/service_cidr.ts";
import { runUnsupportedPortReporter } from "./services/unsupported_ports.ts";
import { runAttachDetachController } from "./storage/attachments.ts";
import { runEphemeralVolumes } from "./storage/ephemeral_volumes.ts";
import { runExpansionController } from "./storage/expansion.ts";
import { runLocalPathController } from "./storage/local_path.ts";
import { runReplicatedClassController } from "./storage/replicated_classes.ts";
import { runStorageProtectionController } from "./storage/storage_protection.ts";
import { runVolumeBinder } from "./storage/volume_binder.ts";
import { runVolumeGroups } from "./storage/volume_groups.ts";
import { runCronJobController } from "./workloads/cron_job/controller.ts";
import { runDaemonSetController } from "./workloads/daemon_set/controller.ts";
import { runDeploymentController } from "./workloads/deployment/controller.ts";
import { runJobController } from "./workloads/job/controller.ts";
import { runOrphanedJobPodCleanup } from "./workloads/job/orphans.ts";
import { runTtlAfterFinished } from "./workloads/job/ttl_after_finished.ts";
import { runReplicaSetController } from "./workloads/replica_set/controller.ts";
import { runReplicationController } from "./workloads/replica_set/replication_controller.ts";
import { runStatefulSetController } from "./workloads/stateful_set/controller.ts";

export interface ControllersOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly controllerMetrics?: ControllerMetrics;
  readonly deletionHooks?: DeletionHooks | undefined;
  /** The pod network, such as "10.42.0.0/16". Each node gets a /24 of it. */
  readonly clusterCidr: string;
  /** Allocates and returns the node's /24. If absent, no pod CIDRs are assigned to Nodes. */
  readonly allocatePodCidr?: ((nodeName: string) => Promise<string>) | undefined;
  /** The ClusterIP of the kube-dns Service, such as "10.43.0.10". If absent, the Service is not created. */
  readonly clusterDns?: string | undefined;
  /** Default: "cluster.local". */
  readonly clusterDomain?: string | undefined;
  /** If set, this certificate is published in every namespace as the ConfigMap kube-root-ca.crt. */
  readonly clusterCaPem?: string | undefined;
  /** Signs approved CertificateSigningRequests. See certificate_signing.ts. */
  readonly certificateAuthority?: CertificateAuthority | undefined;
  /** Issues the tokens that are stored in ServiceAccount token Secrets. See token_secrets.ts. */
  readonly issueSecretToken?: IssueSecretToken | undefined;
  /** Whether the leader can reach the Wherry server process on the given control-plane node. See node_lifecycle.ts. */
  readonly isServerReachable?: (nodeName: string) => boolean | undefined;
  /** Whether the node is one of the cluster's servers, connected or not. See node_lifecycle.ts. */
  readonly isServer?: (nodeName: string) => boolean;
  /** Whether the given agent (worker) node is connected. See node_lifecycle.ts. */
  readonly isAgentConnected?: (nodeName: string) => boolean | undefined;
  /** The name of the leader's node. See node_lifecycle.ts. */
  readonly leaderName?: string;
  /** Probes whether the host at an address has stopped responding. See node_lifecycle.ts. */
  readonly isHostUnresponsive?: (address: string) => Promise<boolean>;
  /**
   * Checks an extension API server's availability (api_service.ts). If absent, the APIService controller does not run.
   */
  readonly checkExtension?: ApiServiceContext["checkExtension"];
  /** Reads from an extension API server (metrics.ts). If absent, autoscalers cannot read custom or external metrics. */
  readonly readExtensionApi?: ExtensionApiReader;
  /** Whether nodes provision volumes on their local disks. */
  readonly localStorage?: boolean;
  /** Whether nodes serve Ingresses. */
  readonly ingress?: boolean;
  /** Options for issuing the TLS certificates that Ingresses request. If absent, none are issued. */
  readonly certificates?: CertificateOptions;
  /**
   * Options for the load balancer controller, which assigns addresses to Services and records which Service owns each
   * external port. If absent, the controller does not run.
   */
  readonly loadBalancer?: LoadBalancerOptions | undefined;
  /** The kinds that the API serves, including custom resources. Default: the built-in kinds. */
  readonly kinds?: KindRegistry;
  /** Runs only the controllers that kube-apiserver has: those for CRDs, APIServices and flow control. */
  readonly onlyApi?: boolean;
}

/**
 * Runs every controller on shared informers until `signal` is aborted, and resolves when all have stopped. In a cluster
 * with several servers, only the Raft leader may run controllers. Pass a client that checks the Raft term on each
 * write, so that a former leader's writes are rejected.
 */
export async function runAllControllers(options: ControllersOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, random, log } = options;
  const informers = new Informers({ client, clock, random, log });
  const context = { kinds: new KindRegistry(allKinds), ...options, informers };
  const { checkExtension, clusterDns } = options;
  const running = [runFlowControlController(context, signal), runCustomResourceDefinitions(context, signal)];
  if (checkExtension) running.push(runApiServiceController({ ...context, checkExtension }, signal));
  if (options.onlyApi !== true) running.push(...startClusterControllers(context, clusterDns, signal));
  informers.start(signal);
  await Promise.all(running);
  await informers.stopped();
}

function startClusterControllers(
  context: ControllersOptions & ControlContext & { readonly kinds: KindRegistry },
  clusterDns: string | undefined,
  signal: AbortSignal,
): Promise<void>[] {
  const { loadBalancer, allocatePodCidr } = context;
  const { certificates } = context;
  const hasAddressPool = loadBalancer?.pool !== undefined;
  const httpPorts = context.ingress ? new HttpPorts() : undefined;
  return [
    ...(allocatePodCidr ? [runNodeIpamController({ ...context, allocatePodCidr }, signal)] : []),
    runNodeLifecycleController(context, signal),
    runTaintEvictionController(context, signal),
    runDisruptionController(context, signal),
    runStaleDisruptionController(context, signal),
    runServiceAccountController(context, signal),
    runDeploymentController(context, signal),
    runReplicaSetController(context, signal),
    runJobController(context, signal),
    runOrphanedJobPodCleanup(context, signal),
    runTtlAfterFinished(context, signal),
    runReplicationController(context, signal),
    runStatefulSetController(context, signal),
    runDaemonSetController(context, signal),
    runCronJobController(context, signal),
    runAutoscalerController(context, signal),
    runEndpointSliceController(context, signal),
    runEndpointSliceMirroring(context, signal),
    runEndpointsController(context, signal),
    runUnsupportedPortReporter(context, signal),
    runProtectedPortsController(context, signal),
    runServiceCidrController(context, signal),
    runNamespaceController(context, signal),
    runResourceQuotaController(context, signal),
    runStorageProtectionController(context, signal),
    runVolumeGroups(context, signal),
    runAttachDetachController(context, signal),
    runVolumeBinder(context, signal),
    runEphemeralVolumes(context, signal),
    runResourceClaimController(context, signal),
    runExpansionController(context, signal),
    runPodGarbageCollector(context, signal),
    runGarbageCollector(context, signal),
    runClusterRoleAggregation(context, signal),
    runTokenSecretController(context, signal),
    runCertificateSigning(context, signal),
    runTrustBundlePublisher(context, signal),
    runPodCertificateCleaner(context, signal),
    runStorageMigrations(context, signal),
    ...(context.localStorage
      ? [runLocalPathController(context, signal), runReplicatedClassController(context, signal)]
      : []),
    ...(context.ingress ? [runIngressController({ ...context, httpPorts, hasAddressPool }, signal)] : []),
    ...(context.ingress && certificates ? [runCertificates({ ...context, certificates }, signal)] : []),
    ...(loadBalancer ? [runLoadBalancerController({ ...context, loadBalancer, httpPorts }, signal)] : []),
    ...(loadBalancer && !loadBalancer.isAddressAssignmentDisabled
      ? [runAddressLeases({ ...context, pool: loadBalancer.pool }, signal)]
      : []),
    ...(clusterDns ? [runClusterDnsController({ ...context, clusterDns }, signal)] : []),
  ];
}
