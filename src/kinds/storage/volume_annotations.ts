/**
 * Annotations through which the binder, the scheduler, provisioners and kubelets coordinate, including third-party
 * ones.
 */
export const volumeAnnotations = {
  /** The claim was bound once: without its volume it is lost. */
  bindCompleted: "pv.kubernetes.io/bind-completed",
  /** The other side was chosen by the binder, not named by a person. */
  boundByController: "pv.kubernetes.io/bound-by-controller",
  provisionedBy: "pv.kubernetes.io/provisioned-by",
  selectedNode: "volume.kubernetes.io/selected-node",
  provisioner: "volume.kubernetes.io/storage-provisioner",
  olderProvisioner: "volume.beta.kubernetes.io/storage-provisioner",
} as const;
