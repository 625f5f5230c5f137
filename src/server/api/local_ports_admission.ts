import type { AdmissionPlugin } from "../../api/admission/admission.ts";
import type { Client } from "../../client/client.ts";
import { markFormatInUse } from "../../client/stored_formats.ts";
import { localPortsOf } from "../../wherry_api/networking/local_ports.ts";

/** Refuses to close a port while a node would keep serving it. The app's editors cannot check the nodes. */
export const localPortsAdmission = (admin: () => Client): AdmissionPlugin => ({
  name: "LocalPorts",
  validate({ kind, object, old, dryRun }) {
    if (kind.group !== "" || kind.plural !== "services") return;
    if (localPortsOf(object).every((port) => localPortsOf(old).includes(port))) return;
    return markFormatInUse(admin(), "local-ports", { isDryRun: dryRun });
  },
});
