/**
 * The standard annotations that the volume binder, the scheduler, kubelets and provisioners (including third-party
 * provisioners) use to coordinate.
 */
export const volumeAnnotations = {
  /** The claim has been bound. If its volume disappears, the claim becomes Lost. */
  bindCompleted: "pv.kubernetes.io/bind-completed",
  /** The binding was chosen by the controller, not by a user. */
  boundByController: "pv.kubernetes.io/bound-by-controller",
  provisionedBy: "pv.kubernetes.io/provisioned-by",
  selectedNode: "volume.kubernetes.io/selected-node",
  provisioner: "volume.kubernetes.io/storage-provisioner",
  betaProvisioner: "volume.beta.kubernetes.io/storage-provisioner",
} as const;
