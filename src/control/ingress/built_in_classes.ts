import { builtInGatewayClass } from "../../ingress/gateway/gateway_objects.ts";
import { builtInIngressClass } from "../../ingress/ingress_classes.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreAlreadyExists } from "../../kinds/meta/status_error.ts";
import { type IngressClass, ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import type { ControlContext } from "../context.ts";

/**
 * The annotations on the kube-system namespace that mark each class as created. Only their presence matters. They
 * prevent a class from being re-created after a user deletes it.
 */
const markers = { ingress: "wherry.io/ingress-class", gateway: "wherry.io/gateway-class" };
const kubeSystem = { name: "kube-system" };

/** Creates the built-in IngressClass and GatewayClass. `existingClasses` lists the existing IngressClasses. */
export async function ensureBuiltInClasses(
  { client }: Pick<ControlContext, "client">,
  existingClasses: readonly Observed<IngressClass>[],
): Promise<void> {
  const { metadata } = await client.get(namespaceKind, kubeSystem);
  const wasCreated = (annotation: string) => metadata.annotations?.[annotation] !== undefined;
  if (wasCreated(markers.ingress) && wasCreated(markers.gateway)) return;
  if (!wasCreated(markers.ingress))
    await client.create(ingressClassKind, builtInIngressClass(existingClasses)).catch(ignoreAlreadyExists);
  if (!wasCreated(markers.gateway))
    await client.create(gatewayClassKind, structuredClone(builtInGatewayClass)).catch(ignoreAlreadyExists);
  const annotations = { [markers.ingress]: "made", [markers.gateway]: "made" };
  await client.patch(namespaceKind, kubeSystem, "application/merge-patch+json", { metadata: { annotations } });
}
