/** The nouns of a diagnosis. The owner of a Compose app has written no manifest, and may not know Kubernetes' terms. */
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";

export const kubernetesTerms = {
  isForOwner: false,
  pod: "pod",
  node: "node",
  service: "Service",
  ingress: "Ingress",
  claim: "PVC",
  job: "Job",
  rollout: "rollout",
  requests: "resource requests",
};

export type Terms = Readonly<typeof kubernetesTerms>;

export const ownerTerms: Terms = {
  isForOwner: true,
  pod: "container",
  node: "server",
  service: "service",
  ingress: "route",
  claim: "volume",
  job: "command",
  rollout: "update",
  requests: "reservations",
};

/** The terms for the user who has deployed an object with these labels. */
export const termsFor = (labels: Readonly<Record<string, string>> | null | undefined): Terms =>
  labels?.[composeProjectLabel] === undefined ? kubernetesTerms : ownerTerms;

const statesForOwner: readonly (readonly [reason: RegExp, text: string])[] = [
  [/^(Init:)?CrashLoopBackOff$/, "it keeps exiting"],
  [/^(Init:)?(ImagePullBackOff|ErrImagePull|ErrImageNeverPull|InvalidImageName)$/, "its image cannot be pulled"],
  [/^(Init:)?OOMKilled$/, "it ran out of memory (--memory sets its limit)"],
];

/** `reason` is Kubernetes' code for the state of a container or a pod. */
export const stateText = ({ isForOwner }: Terms, reason: string): string =>
  (isForOwner && statesForOwner.find(([pattern]) => pattern.test(reason))?.[1]) || reason;
