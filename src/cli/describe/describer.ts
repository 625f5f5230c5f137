import type { AnyKind } from "../../kinds/kind.ts";
import type { Describer } from "./target.ts";

/** Loads the `describe` implementation for a kind on demand. Falls back to the generic describer. */
export async function describerOf(kind: AnyKind): Promise<Describer> {
  switch (`${kind.group}/${kind.kind}`) {
    case "/Pod":
      return (await import("./pod.ts")).describePod;
    case "/Node":
      return (await import("./node.ts")).describeNode;
    case "/Service":
      return (await import("./service.ts")).describeService;
    case "/Namespace":
      return (await import("./namespace.ts")).describeNamespace;
    case "/ConfigMap":
      return (await import("./config_map.ts")).describeConfigMap;
    case "/Secret":
      return (await import("./secret.ts")).describeSecret;
    case "/ServiceAccount":
      return (await import("./service_account.ts")).describeServiceAccount;
    case "/LimitRange":
      return (await import("./limit_range.ts")).describeLimitRange;
    case "/ResourceQuota":
      return (await import("./quota.ts")).describeQuota;
    case "/PersistentVolumeClaim":
      return (await import("./volumes.ts")).describeClaim;
    case "/PersistentVolume":
      return (await import("./volumes.ts")).describeVolume;
    case "storage.k8s.io/StorageClass":
      return (await import("./volumes.ts")).describeStorageClass;
    case "networking.k8s.io/Ingress":
      return (await import("./ingress.ts")).describeIngress;
    case "rbac.authorization.k8s.io/Role":
    case "rbac.authorization.k8s.io/ClusterRole":
      return (await import("./role.ts")).describeRole;
    case "rbac.authorization.k8s.io/RoleBinding":
    case "rbac.authorization.k8s.io/ClusterRoleBinding":
      return (await import("./role.ts")).describeBinding;
    case "/Endpoints":
      return (await import("./endpoints.ts")).describeEndpoints;
    case "discovery.k8s.io/EndpointSlice":
      return (await import("./endpoints.ts")).describeEndpointSlice;
    case "apps/Deployment":
      return (await import("./deployment.ts")).describeDeployment;
    case "apps/ReplicaSet":
      return (await import("./replica_set.ts")).describeReplicaSet;
    case "apps/StatefulSet":
      return (await import("./stateful_set.ts")).describeStatefulSet;
    case "apps/DaemonSet":
      return (await import("./daemon_set.ts")).describeDaemonSet;
    case "batch/Job":
      return (await import("./job.ts")).describeJob;
    case "batch/CronJob":
      return (await import("./job.ts")).describeCronJob;
    case "autoscaling/HorizontalPodAutoscaler":
      return (await import("./autoscaler.ts")).describeAutoscaler;
    default:
      return (await import("./generic.ts")).describeGeneric;
  }
}
