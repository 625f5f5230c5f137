/** On a volume that pods use together with others: their claims, as a JSON list. It goes to the trash with the volume. */
export const usedWithAnnotation = "wherry.io/used-with";
