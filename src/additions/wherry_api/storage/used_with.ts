/**
 * A PersistentVolume annotation that lists the other PVCs mounted by the same pod, as a JSON array of names. The
 * annotation is preserved when the volume is deleted, so that `wherry undelete` can restore those PVCs together.
 */
export const usedWithAnnotation = "wherry.io/used-with";
