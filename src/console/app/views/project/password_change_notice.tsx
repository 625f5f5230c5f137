import { passwordChangeFindings } from "../../../../apps/model/passwords/unfinished.ts";
import { useRecordConfigMaps } from "../../origins.ts";
import { Findings } from "../findings.tsx";
import type { ProjectDetails } from "./use_project.ts";

/** Reports a change of a database's password that has not finished. */
export function PasswordChangeNotice({ project: { namespace, id } }: { readonly project: ProjectDetails }) {
  const findings = passwordChangeFindings(useRecordConfigMaps(namespace).items).filter(
    ({ about }) => about === `${namespace}/${id?.name}`,
  );
  return findings.length > 0 ? <Findings findings={findings} /> : null;
}
