import type { AdmissionPlugin } from "../../api/admission/admission.ts";
import type { Client } from "../../client/client.ts";
import { markFormatInUse } from "../../client/stored_formats.ts";
import { pauseOf } from "../../wherry_api/deploy/databases.ts";

/** Refuses to pause an app while a node would ignore its closed Services. The app's editors cannot check the nodes. */
export const pauseAdmission = (admin: () => Client): AdmissionPlugin => ({
  name: "DatabasePause",
  validate({ kind, object, old, dryRun }) {
    if (kind.plural !== "deployments" || old === undefined || pauseOf(old) || !pauseOf(object)) return;
    return markFormatInUse(admin(), "closed-services", { isDryRun: dryRun });
  },
});
