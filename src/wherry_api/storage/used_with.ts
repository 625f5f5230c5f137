/**
 * A PersistentVolume annotation that lists the PVCs that a pod mounts together with this volume, as a JSON array of
 * names. The trash keeps the annotation when the volume is deleted, so that `wherry undelete` can restore the volume
 * and those PVCs together.
 */
export const usedWithAnnotation = "wherry.io/used-with";
