/** Decides which namespace the pages read. See DESIGN.md. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Access, type OwnAccount, ownAccountPath } from "../../wherry_api/access/routes.ts";
import { type Cluster, useCluster } from "./cluster.ts";
import { usePolled } from "./hooks.ts";

export interface OwnApp {
  readonly name: string;
  readonly namespace: string;
}

export interface Scope {
  /** The namespace of `cluster`, or undefined for all. */
  readonly namespace: string | undefined;
  readonly cluster: Cluster;
  /** Set if the user was invited to some apps only. */
  readonly ownApps: readonly OwnApp[] | undefined;
  /** Whether that user may only view the app of the page or, on a page of no app, all of their apps. */
  readonly isViewer: boolean;
  /** True for a user whose role bindings were written by hand, and who must therefore name a namespace. */
  readonly mustChoose: boolean;
  /** The namespace that the user has entered, or whose app they have opened last. */
  readonly chosen: string | undefined;
  readonly choose: (namespace: string | undefined) => void;
}

/** The page would otherwise keep the buttons and the values that the lost role has loaded. */
function useReloadOnLostRole(access: readonly Access[] | undefined): void {
  const held = useRef<readonly string[]>([]);
  useLayoutEffect(() => {
    if (access === undefined) return;
    const roles = access.filter(({ role }) => role !== "view").map((one) => `${one.role} ${one.namespace} ${one.app}`);
    if (held.current.some((role) => !roles.includes(role))) location.reload();
    held.current = roles;
  }, [access]);
}

/** `linked` is the namespace that the page's URL names. */
export function useScope(linked: string | undefined, nowMs: number): Scope {
  const { value, failure } = usePolled<OwnAccount>(ownAccountPath, 30_000);
  const access = value?.account?.access;
  const ownApps = access?.some(({ role }) => role === "admin")
    ? undefined
    : access?.flatMap(({ app: name, namespace, isGone }) => (name && namespace && !isGone ? { name, namespace } : []));
  useReloadOnLostRole(access);
  const [chosen, choose] = useState<string>();
  const [isLimited, setLimited] = useState(false);
  const namespace = ownApps || isLimited ? linked || chosen || ownApps?.[0]?.namespace : undefined;
  const cluster = useCluster(namespace, nowMs);
  const isForbidden = namespace === undefined && cluster.failure?.status === 403;
  const isKnown = (value ?? failure) !== undefined;
  // Other pages would keep the permission error of another person's app.
  const mayOpenLinked = ownApps?.some((one) => one.namespace === linked) ?? isKnown;
  useLayoutEffect(() => {
    if (isForbidden || (namespace === undefined && cluster.loaded && !cluster.failure)) setLimited(isForbidden);
    if (linked && namespace && mayOpenLinked) choose(linked);
  }, [isForbidden, cluster.loaded, cluster.failure, linked, namespace, mayOpenLinked]);
  const linkedAccess = access?.filter((one) => one.namespace === linked);
  const pageAccess = linkedAccess?.length ? linkedAccess : access;
  return {
    namespace,
    ownApps,
    isViewer: pageAccess?.every(({ role }) => role === "view") === true,
    chosen,
    choose,
    // Until the account is known, a refusal is no error.
    cluster: isForbidden && !isKnown ? { ...cluster, loaded: false, failure: undefined } : cluster,
    mustChoose: (isLimited || isForbidden) && isKnown && ownApps === undefined,
  };
}
