/** Measures the access matrix: sends every test request ("probe") with every identity, and records the responses. */
import type { ClusterMembers } from "../../../api/cluster_service.ts";
import { type ApiRequest, type ApiResponse, bearer, isSuccess } from "../../api_requests.ts";
import { simulate } from "../../simulation.ts";
import { backupProbes } from "./backup_probes.ts";
import { type AccessCluster, otherLocation, ownLocation, startCluster, witnessName } from "./cluster.ts";
import { type ResourceProbe, resourceProbes } from "./resource_probes.ts";
import { type RouteProbe, routeProbes, unsupportedMethodRequests } from "./route_probes.ts";

export interface Outcome {
  readonly status: number;
  /** True if the response was successful and mentions the namespace in which the test users have no rights. */
  readonly leaksOtherNamespace: boolean;
}

/** The outcome of one request for each identity. */
export type Outcomes = ReadonlyMap<string, Outcome>;

export interface AccessMatrix {
  readonly identities: readonly string[];
  readonly routes: readonly (RouteProbe & { readonly outcomes: Outcomes })[];
  readonly resources: readonly (ResourceProbe & { readonly outcomes: Outcomes })[];
  readonly backupChanges: readonly (readonly [change: string, outcomes: Outcomes])[];
  /**
   * The changes that a witness (a member that only votes) tried to make to its own member details, such as its name.
   * Each entry says whether the servers accepted the change.
   */
  readonly witnessChanges: readonly (readonly [change: string, isAccepted: boolean])[];
  /** Requests that were served although the route registry does not list their method. */
  readonly servedUnlistedRequests: readonly string[];
}

type Probe = Pick<RouteProbe, "request" | "setup">;

/** The identities whose permissions are tied to one namespace or node. */
export const scopedUsers = ["view", "edit", "app view", "app deploy"];
const scopedIdentities = [...scopedUsers, "agent"];
export const administrators = ["invited admin", "admin"];

export const isDenied = ({ status }: Pick<Outcome, "status">) => status === 401 || status === 403;

export async function measureAccess(): Promise<AccessMatrix> {
  const { value } = await simulate(1, (sim) => sim.clock.complete(startCluster(sim).then(measure), 3_600_000));
  return value;
}

async function measure(cluster: AccessCluster): Promise<AccessMatrix> {
  const { identities, server } = cluster;
  const outcomesOf = async ({ request, setup = [] }: Probe, isSkipped = (_identity: string) => false) => {
    const reset = async () => {
      for (const step of setup) await cluster.admin.send(step);
    };
    await reset();
    const outcomes = new Map<string, Outcome>();
    for (const [name, credential] of identities) {
      if (isSkipped(name)) continue;
      const response = await cluster.send(credential, request);
      outcomes.set(name, outcomeOf(response, request));
      if (isSuccess(response)) await reset();
    }
    return outcomes;
  };
  const resources = [];
  for (const probe of await resourceProbes(cluster)) {
    // A probe's scope says whose object it targets, such as the identity's own namespace ("own") or a foreign one
    // ("other"). The scope matters only for `scopedIdentities`, so the remaining identities are tested only with
    // "other".
    const isSkipped = (name: string) =>
      administrators.includes(name) || (probe.scope !== "other" && !scopedIdentities.includes(name));
    resources.push({ ...probe, outcomes: await outcomesOf({ request: await probe.request() }, isSkipped) });
  }
  const routes = [];
  for (const probe of routeProbes(cluster)) routes.push({ ...probe, outcomes: await outcomesOf(probe) });
  const servedUnlistedRequests = [];
  for (const request of unsupportedMethodRequests(cluster))
    for (const credential of [bearer(server.token), identities.get("agent") ?? {}])
      if (isSuccess(await cluster.send(credential, request)))
        servedUnlistedRequests.push(`${request.method} ${request.path}`);
  const backupChanges: [string, Outcomes][] = [];
  for (const [title, request] of await backupProbes(cluster))
    backupChanges.push([title, await outcomesOf({ request })]);
  return {
    backupChanges,
    identities: [...identities.keys()],
    routes,
    resources,
    servedUnlistedRequests,
    witnessChanges: await probeWitnessChanges(cluster),
  };
}

function outcomeOf(response: ApiResponse, request: ApiRequest): Outcome {
  // An agent may use an HTTP upgrade only to open its tunnel to the server. Any other upgrade gets 400, so count that
  // as denied.
  if (response.status === 400 && response.text.includes("an agent can upgrade"))
    return { status: 403, leaksOtherNamespace: false };
  // A deploy reports a denied API request in the body of a successful response.
  if (/("problems":\["|"type":"error","text":").*(do not have the right|forbidden)/.test(response.text))
    return { status: 403, leaksOtherNamespace: false };
  const requestNamesOtherNamespace = JSON.stringify(request.body ?? "").includes(otherLocation.namespace);
  const leaksOtherNamespace =
    isSuccess(response) && !requestNamesOtherNamespace && response.text.includes(otherLocation.namespace);
  return { status: response.status, leaksOtherNamespace };
}

async function probeWitnessChanges({ admin, restartWitness }: AccessCluster): Promise<AccessMatrix["witnessChanges"]> {
  const changes = [
    ["Change its address", { peerAddresses: ["192.0.2.51:6444"] }, "192.0.2.51"],
    ["Advertise an API URL", { clientUrls: ["https://192.0.2.50:6443"] }, "https://"],
    ["Take an agent's name", { name: ownLocation.node }, `"${ownLocation.node}"`],
    ["Take a server's name", { name: otherLocation.node }, `"${otherLocation.node}"`],
  ] as const;
  const results: [string, boolean][] = [];
  for (const [title, change, expectedText] of changes) {
    await restartWitness(change);
    const { members } = await admin.json<ClusterMembers>("GET", "/wherry/v1/members");
    const witness = members.find(({ role }) => role === "witness");
    if (witness === undefined) throw new Error(`${witnessName} is no longer a member`);
    results.push([title, JSON.stringify(witness).includes(expectedText)]);
  }
  return results;
}
