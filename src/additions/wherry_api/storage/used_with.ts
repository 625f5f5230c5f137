/**
 * On a volume that pods use with other volumes: their claims, as a JSON list. It stays with the volume in the trash.
 */
export const usedWithAnnotation = "wherry.io/used-with";
