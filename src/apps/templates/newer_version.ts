/** The files that move an app to the current version of its template. The web console imports this file. */
import { lookUpImage } from "../../wherry_api/deploy/database_table.ts";
import { templateFileOf } from "../compose/project/header.ts";
import type { RequestFile } from "../deploy/protocol/protocol.ts";

const imageValue = /(?<=^[ \t]+image:[ \t]*["']?)[^\s"']+/gm;
const contentOf = ({ text, base64 }: RequestFile) => text ?? base64;

/** A database keeps its major version, because that belongs to its data. */
export function movedToTemplate(saved: readonly RequestFile[], template: readonly RequestFile[]) {
  const savedImages = [...new Set(templateFileOf(saved)?.text.match(imageValue))];
  const notes: string[] = [];
  const keepVersion = (image: string) => {
    const wanted = lookUpImage(image);
    const [kept, another] = savedImages.filter((one) => wanted.series && lookUpImage(one).name === wanted.name);
    // With several versions of one database, the planner's hazard asks the owner.
    if (kept === undefined || another !== undefined || lookUpImage(kept).series === wanted.series) return image;
    notes.push(`the database stays at ${kept}, because the template's ${image} may not read its data`);
    return kept;
  };
  const files = template.map((file) =>
    templateFileOf([file]) ? { ...file, text: file.text?.replace(imageValue, keepVersion) } : file,
  );
  const isKept = (file: RequestFile) =>
    files.some((one) => one.path === file.path && contentOf(one) === contentOf(file));
  return { files, notes, replacesFiles: !saved.every(isKept) };
}
