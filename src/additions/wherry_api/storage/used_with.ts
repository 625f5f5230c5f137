/**
 * An annotation on a volume that pods mount together with other volumes. Its value is a JSON list of their claims. The
 * volume keeps the annotation in the trash.
 */
export const usedWithAnnotation = "wherry.io/used-with";
