import { ipv6Annotation, ipv6Choices, isPublishedService } from "../../kinds/core/service/annotations.ts";
import { fieldOf } from "../../lib/record.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";

const isService = ({ kind, subresource }: AdmissionRequest) =>
  kind.group === "" && kind.plural === "services" && subresource === undefined;

/**
 * Publishes a new node port or load balancer over IPv6 too, if this server has IPv6. The choice is stored in the
 * Service, so neither an upgrade nor an address that the host gets later opens a port.
 */
export function serviceIpv6Default(hasIpv6: () => boolean): AdmissionPlugin {
  return {
    name: "ServiceIpv6",
    mutate(request) {
      const { object, old } = request;
      if (!isService(request) || object === undefined || !isPublishedService(object) || isPublishedService(old)) return;
      if (fieldOf(object, "spec", "selector") !== undefined && hasIpv6())
        object.metadata.annotations = { [ipv6Annotation]: "true", ...object.metadata.annotations };
    },
    validate(request) {
      const value = isService(request) ? request.object?.metadata.annotations?.[ipv6Annotation] : undefined;
      if (value === undefined || value === request.old?.metadata.annotations?.[ipv6Annotation]) return;
      if (!ipv6Choices.some((choice) => choice === value))
        throw admissionForbidden(request, `${ipv6Annotation} is "${value}": use "true", "false" or "always"`);
    },
  };
}
