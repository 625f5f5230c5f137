/** Writes exact images into a pod template. This module does no I/O. */
import { isRecord } from "../../../lib/record.ts";
import {
  annotatedImages,
  ExactImage,
  exactImagesAnnotation,
  isSameExactImage,
  templateOf,
} from "../../../wherry_api/deploy/exact_images.ts";

/** Returns the workload with the annotation that gives it these images. It leaves `live`'s template alone if it can. */
export function withExactImages<T>(workload: T, images: readonly ExactImage[] | undefined, live?: unknown): T {
  if (images === undefined) return workload;
  const adopted = annotatedImages(live);
  const current = annotatedImages(templateOf(live));
  const entries = images.flatMap((image) => {
    const isSame = (other: ExactImage) => isSameExactImage(image, other);
    return current.find(isSame) ?? (adopted.some(isSame) ? [] : image);
  });
  const copy = structuredClone(workload);
  const template = templateOf(copy);
  if (entries.length === 0 || !isRecord(template)) return workload;
  const metadata = isRecord(template.metadata) ? template.metadata : {};
  const text = JSON.stringify(entries.map((one) => ExactImage.parse(one)));
  template.metadata = {
    ...metadata,
    annotations: Object.assign({}, metadata.annotations, { [exactImagesAnnotation]: text }),
  };
  return copy;
}
