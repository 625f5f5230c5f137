/**
 * The annotation that records which other volumes a pod mounts together with this volume. Its value is a JSON list of
 * their PVC names. The annotation is preserved when a deleted volume moves to the trash.
 */
export const usedWithAnnotation = "wherry.io/used-with";
