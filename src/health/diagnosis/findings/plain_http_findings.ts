import type { Observed } from "../../../kinds/kind.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";
import {
  httpsRedirectAnnotation,
  httpsRedirectOf,
  httpsRedirectValue,
  undecidedHttpsHosts,
} from "../../../wherry_api/networking/https_redirect.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

/** Reports domains that serve an app over HTTP although they have a certificate, unless their owner chose that. */
export function plainHttpFindings(ingresses: readonly Observed<Ingress>[]): Finding[] {
  return ingresses.flatMap((ingress): Finding[] => {
    const { namespace, name, annotations = {} } = ingress.metadata;
    const rules = (ingress.spec.rules ?? []).filter(({ http }) => http?.paths.some(({ backend }) => backend.service));
    const hosts = undecidedHttpsHosts({ ...ingress, spec: { rules } });
    const hasOtherRule = Object.keys(annotations).some((key) =>
      /^nginx\.|ssl-redirect$|router\.(tls|entrypoints)$/.test(key),
    );
    if (hosts.length === 0 || hasOtherRule || ingress.spec.ingressClassName === "nginx") return [];
    const allHosts = rules.flatMap(({ host }) => host ?? []);
    const value = httpsRedirectValue(allHosts, (host) => httpsRedirectOf(annotations, host) ?? true);
    return [
      {
        id: "PlainHttp",
        about: `${namespace}/${name}`,
        severity: "low",
        finding: `HTTP is not redirected to HTTPS for ${hosts.join(", ")}`,
        risk: "visitors can send passwords unencrypted",
        command: wherryCommand(
          ["annotate", "ingress", name, `${httpsRedirectAnnotation}=${value}`, "--overwrite"],
          namespace,
        ),
        autoFixable: false,
      },
    ];
  });
}
